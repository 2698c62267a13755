import type { ClientSettings } from "../src/mod.ts";
import { startAgent, type TestAgent } from "../src/testing.ts";

const schema = `
CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, text TEXT NOT NULL DEFAULT '', data BLOB, ratio REAL);
CREATE TABLE other (name TEXT NOT NULL PRIMARY KEY, number INTEGER);
`;

export const patient = { firstPause: 20, longestPause: 50, attempts: 5_000 };

/** No agent that is only slow is given up. */
export const graceSeconds = 120;

/**
 * A real agent, whose clients waste no time between attempts.
 *
 * @param api Lines of the configuration's section `[api]`.
 */
export async function start(api = "", peer?: TestAgent): Promise<TestAgent> {
  const agent = await startAgent({ schema, api, peer });
  const client = agent.client.bind(agent);
  return Object.assign(agent, {
    client: (options: Partial<ClientSettings> = {}) => client({ reconnect: patient, resend: patient, graceSeconds, ...options }),
  });
}

export function freePort(): number {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  return listener.addr.port;
}

/** Runs a program to its end, and gives what it printed. Throws when it fails. */
export async function run(program: string, args: string[], options: Deno.CommandOptions = {}): Promise<{ out: string; errors: string }> {
  const { success, stdout, stderr } = await new Deno.Command(program, { args, ...options }).output();
  const [out, errors] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
  if (!success) throw new Error(`${program} ${args.join(" ")} failed:\n${out}${errors}`);
  return { out, errors };
}

/** An HTTPS server whose authority nobody trusts. */
export async function untrusted(directory: string): Promise<Deno.HttpServer<Deno.NetAddr>> {
  const patina = Deno.env.get("PATINA")!;
  await run(patina, ["tls", "ca", "generate"], { cwd: directory });
  await run(patina, ["tls", "server", "generate", "127.0.0.1"], { cwd: directory });
  const [cert, key] = ["cert", "key"].map((name) => Deno.readTextFileSync(`${directory}/server_${name}.pem`));
  return Deno.serve({ hostname: "127.0.0.1", port: 0, cert, key, onListen() {} }, () => new Response());
}
