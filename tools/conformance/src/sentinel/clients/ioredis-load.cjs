const { Redis } = require('ioredis');
const { ioredisOptions, logError, runLoad } = require('./load.cjs');

const redis = new Redis(ioredisOptions).on('error', logError);
void runLoad('ioredis', (key, number) => redis.rpush(key, number));
