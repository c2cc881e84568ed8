// Ends a form of installation that cannot work, and names those that do.
console.error(`
undermoon is not built, and cannot be installed this way. With the git URL of the whole repository, these work:

  npx <git URL> up         Starts a cluster
  npm install <git URL>    Adds the commands and all libraries to a project

For pnpm, Yarn or a global installation, clone the repository and run:

  npm run tarballs -- --absolute

It prints the commands that install its files. See docs/installation.md.
`);
process.exit(1);
