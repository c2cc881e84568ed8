export { readTextFile } from './read-text-file.ts';
export { runProgram } from './run-program.ts';
export { runServer, type RunnableServer } from './run-server.ts';
