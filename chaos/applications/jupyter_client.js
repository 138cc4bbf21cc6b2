// Usage: jupyter_client.js URL TOKEN SECONDS
//
// Saves a file, and runs a cell that prints it after SECONDS, with the library that JupyterLab's page uses.
const { ContentsManager, KernelManager, ServerConnection } = require("@jupyterlab/services");

async function main(baseUrl, token, seconds) {
  const serverSettings = ServerConnection.makeSettings({ baseUrl, wsUrl: baseUrl.replace("https", "wss"), token, appendToken: true });
  await new ContentsManager({ serverSettings }).save("my notes.txt", { type: "file", format: "text", content: "saved text" });
  const kernel = await new KernelManager({ serverSettings }).startNew();
  await kernel.info;
  // The library would silently reconnect.
  kernel.connectionStatusChanged.connect(() => {
    console.error("the kernel's WebSocket was closed");
    process.exit(1);
  });
  const cell = kernel.requestExecute({ code: `import time; time.sleep(${seconds}); print(open("my notes.txt").read())` });
  cell.onIOPub = (message) => process.stdout.write(message.content.text ?? "");
  await cell.done;
  process.exit(0);
}

main(...process.argv.slice(2));
