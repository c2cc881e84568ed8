export { readTextFile } from '@undermoon/runtime/node';
export { runProgram } from './run-program.ts';
export { runServer, type RunnableServer } from './run-server.ts';
