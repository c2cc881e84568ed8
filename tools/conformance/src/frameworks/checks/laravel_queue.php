<?php
// Laravel's Redis queue with default settings. A failed check throws, which exits with a nonzero code.
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

$app = new Illuminate\Container\Container();
$redis = new Illuminate\Redis\RedisManager($app, 'phpredis', [
    'options' => ['prefix' => 'laravel_database_'],
    'default' => ['url' => getenv('REDIS_URL')],
]);
$queue = new Illuminate\Queue\RedisQueue($redis, 'default', 'default');
$queue->setContainer($app);

function check(string $name, bool $isOk): void
{
    if (!$isOk) throw new Exception("failed: $name");
    echo "ok: $name\n";
}

$queue->bulk(['first', 'second']);
$queue->later(3600, 'later');
check('single, bulk and delayed jobs are queued', $queue->push('third') && $queue->size() === 4);

$job = $queue->pop();
$job->delete();
check('a job is reserved and deleted', $job->getName() === 'first' && $queue->size() === 3);

$queue->pop()->release(0);
$queue->pop()->delete();
$job = $queue->pop();
check('a released job is retried', $job->getName() === 'second' && $job->attempts() === 2);
check('a delayed job waits', $queue->pop() === null);
check('a cleared queue has no jobs', $queue->clear('default') === 2 && $queue->size() === 0);

$backlog = array_map(fn($index) => "job $index", range(0, 1999));
$queue->bulk($backlog);
foreach (array_filter(explode(' ', getenv('DISTURBANCE_URLS'))) as $url) {
    check('the cluster is disturbed', file_get_contents($url) !== false);
    $queue->push($backlog[] = $url);
}
for ($names = []; $job = $queue->pop(); $job->delete()) $names[] = $job->getName();
check('a backlog is worked off in order', $names === $backlog);
