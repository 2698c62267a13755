// Run by bench.sh. Library and bare fetch take turns, so that both meet the same machine; of the rounds the median counts.

import process from "node:process";
import { startAgent } from "../dist/testing.js";

const [rows, queries, rounds] = Object.entries({ ROWS: 1_000_000, QUERIES: 1_000, ROUNDS: 5 })
  .map(([name, usual]) => Number(process.env[name] ?? usual));

const agent = await startAgent({ schema: "CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, text TEXT, ratio REAL)" });
const client = agent.client();
await client.executeMany("INSERT INTO notes VALUES (?, ?, ?)", Array.from({ length: 1_000 }, (_, id) => [id, `the note ${id}`, id / 8]));

/** The least that reads an answer: no names, no limits, no second attempt. */
async function bare(statement, take) {
  const init = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(statement) };
  const reader = (await fetch(`${agent.url}/v1/queries`, init)).body.getReader();
  const decoder = new TextDecoder();
  let rest = "";
  for (let piece; !(piece = await reader.read()).done;) {
    const lines = (rest + decoder.decode(piece.value, { stream: true })).split("\n");
    rest = lines.pop();
    for (const line of lines) {
      const { row } = JSON.parse(line);
      if (row) take(row[1]);
    }
  }
}

const point = "SELECT id, text, ratio FROM notes WHERE id = ?";
const many = ["SELECT a.id * 1000 + b.id AS id, b.text, b.ratio FROM notes AS a, notes AS b LIMIT ?", [rows]];

/** Each side gives the sum of the ids that it has read. */
const cases = [{
  name: `${queries} point queries`,
  goal: 1.5,
  async bare() {
    let sum = 0;
    for (let count = 0; count < queries; count += 1) await bare([point, [count % 1_000]], (cells) => sum += cells[0]);
    return sum;
  },
  async library() {
    let sum = 0;
    for (let count = 0; count < queries; count += 1) sum += (await client.query(point, [count % 1_000]).one()).id;
    return sum;
  },
}, {
  name: `${rows} rows, for await`,
  goal: 1.2,
  async bare() {
    let sum = 0;
    await bare(many, (cells) => sum += cells[0]);
    return sum;
  },
  async library() {
    let sum = 0;
    for await (const row of client.query(...many)) sum += row.id;
    return sum;
  },
}, {
  name: `${rows} rows, all()`,
  goal: 1.2,
  async bare() {
    const all = [];
    await bare(many, (cells) => all.push(cells));
    return all.reduce((sum, cells) => sum + cells[0], 0);
  },
  library: async () => (await client.query(...many).all()).reduce((sum, row) => sum + row.id, 0),
}];

async function measure(work) {
  const [began, before] = [performance.now(), process.cpuUsage()];
  const sum = await work();
  const after = process.cpuUsage();
  return { sum, clock: performance.now() - began, processor: (after.user + after.system - before.user - before.system) / 1_000 };
}

const median = (numbers) => numbers.sort((a, b) => a - b)[numbers.length >> 1];

console.log(globalThis.Deno ? `Deno ${Deno.version.deno}` : `Node ${process.versions.node}`);
try {
  for (const each of cases) {
    const runs = { bare: [], library: [] };
    // The first round warms up.
    for (let round = 0; round <= rounds; round += 1) {
      for (const side of round % 2 ? ["bare", "library"] : ["library", "bare"]) runs[side].push(await measure(each[side]));
    }
    if (new Set([...runs.bare, ...runs.library].map((run) => run.sum)).size > 1) throw new Error(`${each.name}: the rows differ`);
    const figures = ["clock", "processor"].map((kind) => {
      const [library, bare] = [runs.library, runs.bare].map((all) => median(all.slice(1).map((run) => run[kind])));
      return { ratio: library / bare, text: `${kind} ${library.toFixed(0)} / ${bare.toFixed(0)} ms = ${(library / bare).toFixed(2)}` };
    });
    const isMet = figures.every(({ ratio }) => ratio <= each.goal);
    if (!isMet) process.exitCode = 1;
    console.log(
      `  ${each.name.padEnd(24)} ${figures.map(({ text }) => text.padEnd(33)).join("")} goal ${each.goal}${isMet ? "" : ": MISSED"}`,
    );
  }
} finally {
  await agent.close();
}
