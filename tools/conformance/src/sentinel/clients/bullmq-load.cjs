const { Queue, Worker } = require('bullmq');
const { ioredisOptions: connection, logError, runLoad } = require('./load.cjs');

const work = ({ data }) => Promise.resolve(console.info(`done ${data}`));
new Worker('load', work, { connection }).on('error', logError);
const queue = new Queue('load', { connection }).on('error', logError);
void runLoad('bullmq', (_key, number) => queue.add('print', number));
