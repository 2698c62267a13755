// Error codes reach programs, and decide the outcome of a transaction whatever the message says.

import { deepStrictEqual as equal, rejects } from "node:assert/strict";
import { factsOf, refusal } from "../src/failure.ts";
import { start } from "./agent.ts";

Deno.test("errors carry the agent's code", async () => {
  await using agent = await start();
  const client = agent.client();
  await rejects(client.execute("INSERT INTO notes (id, text) VALUES (1, NULL)"), { status: 500, code: "constraint_failed" });
  await rejects(client.query("SELECT * FROM absent").all(), { status: 400, code: "no_such_table" });
  await rejects(client.query("SELECT json(column1) FROM (VALUES ('1'), ('{'))").all(), { status: 200, code: "invalid_statement" });
});

Deno.test("the code decides the outcome, not the message", () => {
  const outcome = (code: string, body: string) => {
    const response = new Response(null, { status: 500, headers: { "patina-error-code": code } });
    const { isNotRun, isVerdict } = factsOf(refusal("POST", response, body, false));
    return [isNotRun, isVerdict];
  };
  equal(outcome("overloaded", "any text"), [true, false]);
  equal(outcome("disk_full", '{"results":[{"error":"rusqlite: no such luck"}]}'), [true, false]);
  equal(outcome("constraint_failed", '{"results":[{"error":"any text"}],"code":"statement_failed"}'), [true, true]);
  equal(outcome("outcome_unknown", '{"results":[{"error":"any text"}]}'), [false, false]);
  equal(outcome("internal_error", ""), [false, false]);
});
