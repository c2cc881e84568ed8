// Measures one subject: cost-worker.ts CHECKOUT WORKLOAD... Prints the costs as JSON.
import { GUARD_WORKLOADS } from './guard-workloads.ts';
import { measureCosts } from './measure-costs.ts';

const [checkout = '', ...names] = process.argv.slice(2);
const workloads = GUARD_WORKLOADS.filter(({ name }) => names.includes(name));
process.stdout.write(JSON.stringify(await measureCosts(checkout, workloads)));
