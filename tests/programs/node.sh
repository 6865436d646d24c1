node -e 'console.log(require("child_process").execSync("echo child") + "", require("os").cpus().length, process.memoryUsage().rss > 0)'
