node -e '
const http = require("http");
const server = http.createServer((_, answer) => answer.end("served")).listen(0, "127.0.0.1", () => {
    console.log(require("os").networkInterfaces().lo[0].address);
    http.get("http://127.0.0.1:" + server.address().port, answer => answer.on("data", text => {
        console.log(text + "");
        process.exit();
    }));
})'
