import { cliWithZod } from '../../tsup.base.ts';

export default cliWithZod();
