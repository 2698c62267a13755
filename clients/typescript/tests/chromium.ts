import { sleep, soon, until } from "./mocks.ts";

/** A browser that talks to this machine alone, driven by its debugging protocol. */
export class Chromium implements AsyncDisposable {
  private constructor(readonly process: Deno.ChildProcess, readonly directory: string) {}

  static async start(): Promise<Chromium> {
    const directory = await Deno.makeTempDir({ prefix: "patina-chromium-" });
    const args = [
      ...["--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", `--user-data-dir=${directory}`, "--remote-debugging-port=0"],
      ...["--disable-background-networking", "--disable-component-update", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
      "about:blank",
    ];
    return await Promise.resolve(new Chromium(new Deno.Command("chromium", { args, stdout: "null", stderr: "null" }).spawn(), directory));
  }

  async open(url: string): Promise<Tab> {
    let port = "";
    const readPort = () => Deno.readTextFile(`${this.directory}/DevToolsActivePort`).then((text) => text.split("\n")[0], () => "");
    await until(async () => port = await readPort(), "Chromium listens");
    const { id, webSocketDebuggerUrl } = await (await fetch(`http://127.0.0.1:${port}/json/new`, { method: "PUT" })).json();
    const socket = new WebSocket(webSocketDebuggerUrl);
    await soon(new Promise((resolve) => socket.onopen = resolve), "the tab");
    const tab = new Tab(socket, `http://127.0.0.1:${port}/json/close/${id}`);
    await tab.send("Page.navigate", { url });
    await tab.until(`location.protocol === "http:" && document.readyState === "complete"`);
    return tab;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.process.kill();
    await this.process.status;
    // Its other processes still write for a moment.
    await until(() => sleep(100).then(() => Deno.remove(this.directory, { recursive: true })).then(() => true, () => false), "it is gone");
  }
}

interface Answer {
  result?: { value: unknown };
  exceptionDetails?: { exception: { description: string } };
}

export class Tab implements AsyncDisposable {
  readonly #waiting: ((answer: Answer) => void)[] = [];
  readonly #closed: Promise<unknown>;

  constructor(readonly socket: WebSocket, readonly closing: string) {
    this.#closed = new Promise((resolve) => socket.onclose = resolve);
    socket.onmessage = ({ data }) => {
      const { id, result = {} } = JSON.parse(data);
      this.#waiting[id]?.(result);
    };
  }

  send(method: string, params: object): Promise<Answer> {
    const answer = new Promise<Answer>((resolve) =>
      this.socket.send(JSON.stringify({ id: this.#waiting.push(resolve) - 1, method, params }))
    );
    return soon(answer, JSON.stringify(params));
  }

  /** The value of an expression, or of its promise. */
  async value<T>(expression: string): Promise<T> {
    const { result, exceptionDetails } = await this.send("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true });
    if (exceptionDetails) throw new Error(exceptionDetails.exception.description);
    return result?.value as T;
  }

  /** Runs the body of an async function. */
  run<T>(body: string): Promise<T> {
    return this.value(`(async () => { ${body} })()`);
  }

  until(expression: string): Promise<void> {
    return until(() => this.value(expression), expression);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await (await fetch(this.closing)).text();
    await this.#closed;
  }
}
