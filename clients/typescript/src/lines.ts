// Parses the agent's JSON without losing the precision of large integers.

import type { Cell } from "./values.ts";

/** A line of a stream, which has one of these members. */
export interface Line {
  columns?: string[];
  /** After `joinRows`, more such pairs may follow. */
  row?: [id: number, cells: Cell[], ...more: (number | Cell[])[]];
  eoq?: { change_id: number };
  /** An array in a subscription, and an object in the change feed. */
  change?: unknown;
  /** The following changes of a subscription belong together, up to this one. */
  batch_end?: number;
  notify?: ["update" | "delete", Cell[]];
  position?: number;
  missing?: { id: number; tables: string[] };
  error?: string;
  /** The kind of `error`. */
  code?: string;
}

/** Parses lines, given without the final line break. Empty lines are heartbeats. Throws if a line is not a JSON object. */
export function parseLines(text: string): Line[] {
  // One call for all lines is much faster than one per line.
  let json = `[${text.replaceAll("\n", ",")}]`;
  let lines: Line[];
  try {
    lines = JSON.parse(json);
  } catch {
    // The rare case: some lines are empty.
    json = `[${text.split("\n").filter((line) => /\S/.test(line)).join()}]`;
    lines = JSON.parse(json);
  }
  for (const line of lines) {
    if (typeof line !== "object") throw new SyntaxError("a line is not an object");
    if (hasLargeNumber(line.row ?? line)) return JSON.parse(wrapLargeIntegers(json));
  }
  return lines;
}

/**
 * Joins consecutive row lines into one, which saves `JSON.parse` two of its three objects per row. This is safe because line breaks in
 * strings are escaped, and no other line of a query ends with two brackets.
 */
export function joinRows(text: string): string {
  return text.replaceAll(']]}\n{"row":[', "],");
}

/** Like `JSON.parse`, but an integer that would lose precision becomes `{"integer":"…"}`, which no other cell looks like. */
export function parseLine(json: string): unknown {
  const value = JSON.parse(json);
  return hasLargeNumber([value]) ? JSON.parse(wrapLargeIntegers(json)) : value;
}

function hasLargeNumber(container: object): boolean {
  const values: unknown[] = Array.isArray(container) ? container : Object.values(container);
  for (let index = 0; index < values.length; index += 1) {
    const value = values[index];
    if (typeof value === "number") {
      if (Math.abs(value) > Number.MAX_SAFE_INTEGER) return true;
    } else if (typeof value === "object" && value !== null && hasLargeNumber(value)) return true;
  }
  return false;
}

/** Takes valid JSON. Strings are skipped by hand, because a regular expression would use stack for each escape. */
function wrapLargeIntegers(json: string): string {
  const tokens = /"|-?\d[-+.eE\d]*/g;
  let wrapped = "";
  let copied = 0;
  for (let match; (match = tokens.exec(json)) !== null;) {
    const [token] = match;
    if (token === '"') tokens.lastIndex = endOfString(json, tokens.lastIndex);
    else if (token.length > 15 && /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token))) {
      wrapped += `${json.slice(copied, match.index)}{"integer":"${token}"}`;
      copied = tokens.lastIndex;
    }
  }
  return wrapped + json.slice(copied);
}

function endOfString(json: string, start: number): number {
  let index = start;
  while (json[index] !== '"') index += json[index] === "\\" ? 2 : 1;
  return index + 1;
}
