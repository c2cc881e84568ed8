// BullMQ jobs with the default key prefix. A failed check throws, which exits with code 1.
const assert = require('node:assert/strict');
const { setTimeout } = require('node:timers/promises');
const { FlowProducer, Queue, QueueEvents, Worker } = require('bullmq');

async function main() {
  const options = { connection: { url: process.env.REDIS_URL } };
  const queue = new Queue('checks', options);
  const events = new QueueEvents('checks', options);
  const flows = new FlowProducer(options);
  const worker = new Worker('checks', work, options);
  await events.waitUntilReady();

  const jobs = await queue.addBulk([1, 2, 3].map((data) => ({ name: 'double', data })));
  assert.deepEqual(await Promise.all(jobs.map((job) => job.waitUntilFinished(events))), [2, 4, 6]);
  console.info('ok: bulk jobs have results');

  const retried = await queue.add('flaky', 4, { attempts: 2, delay: 50 });
  assert.equal(await retried.waitUntilFinished(events), 8);
  console.info('ok: a delayed job is retried');

  const child = { name: 'double', queueName: 'checks', data: 5 };
  const { job } = await flows.add({ ...child, children: [child] });
  await job.waitUntilFinished(events);
  assert.deepEqual(Object.values(await job.getChildrenValues()), [10]);
  console.info('ok: a parent gets the result of its child');

  // The blocking reads fail with their server, and BullMQ repeats them.
  for (const one of [worker, events]) one.on('error', () => undefined);
  for (const url of process.env.DISTURBANCE_URLS.split(' ').filter(Boolean)) {
    const added = [await queue.add('double', 0, { delay: 1000 })];
    let response;
    void fetch(url).then((result) => (response = result));
    // One more job follows the response.
    for (let isLast = false; !isLast; await setTimeout(20)) {
      isLast = response !== undefined;
      if (isLast || url.endsWith('scale')) added.push(await queue.add('double', added.length));
    }
    assert.ok(response.ok, response.statusText);
    for (const [index, one] of added.entries())
      assert.equal(await one.waitUntilFinished(events), 2 * index);
    console.info(`ok: ${added.length} jobs survive a disturbance`);
  }

  await Promise.all([worker, flows, events, queue].map((one) => one.close()));
}

function work({ name, data, attemptsMade }) {
  if (name === 'flaky' && attemptsMade === 0) return Promise.reject(new Error('first attempt'));
  return Promise.resolve(2 * data);
}

void main();
