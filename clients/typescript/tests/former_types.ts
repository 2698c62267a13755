// What programs did with the types of the first release. Nothing runs here: it has to compile.

import type * as patina from "../src/mod.ts";

export function former(make: typeof patina.Client, options: patina.ClientOptions, transport: patina.TransportOptions): unknown[] {
  const url: string | URL = options.url;
  const token: string | undefined = options.token;
  const client = new make({ ...options, ...transport, url, token });
  const request: patina.RequestOptions = {};
  const follow: patina.FollowOptions = { restart: true };
  const execute: patina.ExecuteOptions = { key: "a" };
  const query: patina.QueryOptions = { timeoutSeconds: 1 };
  const streams: [
    AsyncGenerator<{ a: 1 }[], void, undefined>,
    AsyncGenerator<patina.SubscriptionEvent<patina.Row>, void, undefined>,
    AsyncGenerator<patina.UpdateEvent, void, undefined>,
    AsyncGenerator<patina.ChangeEvent, void, undefined>,
  ] = [client.live<{ a: 1 }>("", [], request), client.subscribe("", [], follow), client.updates("", request), client.changes(follow)];
  const rows: Promise<patina.Row[]> = client.query("", [], query).all();
  const results: Promise<patina.TransactionResult>[] = [client.execute("", [], execute), client.execute([""], execute)];
  const statements = [{ rowsAffected: 0, rows: [], seconds: 0 }];
  const faked: patina.TransactionResult = { rows: [], results: statements, seconds: 0, repeated: false, version: null, actor: "" };
  const kinds: Record<(patina.SubscriptionEvent<1> | patina.ChangeEvent | patina.UpdateEvent)["type"], 1> = {
    begin: 1,
    row: 1,
    ready: 1,
    insert: 1,
    update: 1,
    delete: 1,
    missing: 1,
  };
  return [streams, rows, results, faked, kinds];
}
