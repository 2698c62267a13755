/**
 * A real agent for a program's tests, in Node and Deno.
 *
 * ```ts ignore
 * await using agent = await startAgent({ schema: "CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, text TEXT)" });
 * await agent.client().execute("INSERT INTO notes (text) VALUES ('hello')");
 * ```
 *
 * @module
 */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { Client } from "./client.ts";
import { PatinaError } from "./errors.ts";
import type { ClientSettings } from "./options.ts";

export interface AgentOptions {
  /** The SQL that defines its tables. */
  schema: string;
  /** Another agent of the same cluster. */
  peer?: { gossip: string };
  /** Extra lines for the `[api]` section of the configuration. */
  api?: string;
  /** The default is `$PATINA`, else `patina` from `PATH`. */
  executable?: string;
}

/** An agent on free ports of 127.0.0.1, with its own directory. */
export interface TestAgent extends AsyncDisposable {
  readonly url: string;
  /** Its address for other agents. */
  readonly gossip: string;
  readonly directory: string;
  client(options?: Partial<ClientSettings>): Client;
  /** Signals the agent and waits for it to exit. SIGKILL simulates a crash, and SIGTERM is a graceful shutdown. */
  kill(signal?: "SIGKILL" | "SIGTERM"): Promise<void>;
  /** Kills the agent if it is running, starts it with the same data and ports, and waits until it responds. */
  restart(): Promise<void>;
  /** Suspends the process to simulate a hang, or resumes it. */
  freeze(isFrozen?: boolean): void;
  /** Stops the agent and removes its directory. `await using` does the same. */
  close(): Promise<void>;
}

/** How many seconds an agent has to respond after starting. */
const startSeconds = 60;
/** The number of start attempts, because another program may take a free port first. */
const mostStarts = 3;

/** Throws a `PatinaError` with the end of the agent's log when it does not start. */
export async function startAgent(options: AgentOptions): Promise<TestAgent> {
  for (let starts = 1;; starts += 1) {
    const agent = new AgentProcess(options, await freePort("tcp"), await freePort("udp"));
    try {
      await agent.restart();
      return agent;
    } catch (error) {
      await agent.close();
      if (starts === mostStarts || !/in use/i.test(`${error}`)) throw error;
    }
  }
}

const running = new Set<ChildProcess>();

function killAll(): void {
  for (const child of running) child.kill("SIGKILL");
}

class AgentProcess implements TestAgent {
  readonly url: string;
  readonly gossip: string;
  readonly directory = mkdtempSync(join(tmpdir(), "patina-"));
  readonly #executable: string;
  #child?: ChildProcess;
  #ended: Promise<unknown> = Promise.resolve();

  constructor({ schema, peer, api = "", executable }: AgentOptions, port: number, gossipPort: number) {
    this.url = `http://127.0.0.1:${port}`;
    this.gossip = `127.0.0.1:${gossipPort}`;
    this.#executable = executable ?? process.env.PATINA ?? "patina";
    const path = (name: string) => JSON.stringify(join(this.directory, name));
    const config = [
      ...["[db]", `path = ${path("patina.db")}`, `schema_paths = [${path("schema.sql")}]`],
      ...["[admin]", `uds_path = ${path("admin.sock")}`],
      ...["[gossip]", `bind_addr = "${this.gossip}"`, `bootstrap = [${peer ? `"${peer.gossip}"` : ""}]`, "plaintext = true"],
      ...["[api]", `bind_addr = "127.0.0.1:${port}"`, api, ""],
    ];
    writeFileSync(join(this.directory, "schema.sql"), schema);
    writeFileSync(join(this.directory, "config.toml"), config.join("\n"));
  }

  client(options: Partial<ClientSettings> = {}): Client {
    return new Client({ url: this.url, ...options });
  }

  async restart(): Promise<void> {
    await this.kill();
    const logPath = join(this.directory, "agent.log");
    const log = openSync(logPath, "w");
    const child = this.#child = spawn(this.#executable, ["--config", join(this.directory, "config.toml"), "agent"], {
      stdio: ["ignore", log, log],
    });
    closeSync(log);
    if (running.add(child).size === 1) process.on("exit", killAll);
    let end: string | undefined;
    this.#ended = new Promise<string>((resolve) => {
      child.once("exit", (code, signal) => resolve(`ended with ${code ?? signal}`));
      child.once("error", (error) => resolve(`cannot be run (${error.message}): set PATINA to the path of patina`));
    }).then((how) => {
      end = how;
      running.delete(child);
      if (running.size === 0) process.off("exit", killAll);
    });
    for (const deadline = Date.now() + startSeconds * 1_000; !await answers(this.url);) {
      if (end !== undefined || Date.now() > deadline) {
        const said = readFileSync(logPath, "utf8").slice(-2_000);
        throw new PatinaError(`the agent ${end ?? `did not answer within ${startSeconds} s`}\n${said}`.trim());
      }
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  async kill(signal: "SIGKILL" | "SIGTERM" = "SIGKILL"): Promise<void> {
    if (this.#child && running.has(this.#child)) {
      if (signal === "SIGTERM") this.freeze(false);
      this.#child.kill(signal);
    }
    await this.#ended;
  }

  freeze(isFrozen = true): void {
    const child = this.#child;
    if (child?.pid === undefined || !running.has(child)) return;
    process.kill(child.pid, isFrozen ? "SIGSTOP" : "SIGCONT");
    // On a busy machine, its other threads keep responding until one of them has handled the signal.
    for (const deadline = Date.now() + startSeconds * 1_000; isFrozen && isAwake(child.pid) && Date.now() < deadline;);
  }

  async close(): Promise<void> {
    await this.kill();
    rmSync(this.directory, { recursive: true, force: true });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Also false if `ps` is not installed. */
function isAwake(pid: number): boolean {
  return /^\s*[DRS]/.test(spawnSync("ps", ["-o", "stat=", "-p", `${pid}`], { encoding: "utf8" }).stdout ?? "");
}

/** Any response counts, even one that asks for a token or HTTPS. */
async function answers(url: string): Promise<boolean> {
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort(), 1_000);
  try {
    await (await fetch(`${url}/v1/health`, { signal: controller.signal })).arrayBuffer();
    return true;
  } catch {
    return false;
  } finally {
    clearTimeout(timer);
  }
}

async function freePort(kind: "tcp" | "udp"): Promise<number> {
  const socket = kind === "tcp" ? createServer().listen(0, "127.0.0.1") : createSocket("udp4").bind(0, "127.0.0.1");
  await once(socket, "listening");
  const { port } = socket.address() as AddressInfo;
  socket.close();
  await once(socket, "close");
  return port;
}
