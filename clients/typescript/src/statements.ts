// Encodes statements. Everything here throws a `PatinaError` for a value that would not be stored unchanged.

import { toBase64 } from "./base64.ts";
import { PatinaError } from "./errors.ts";
import { describe } from "./failure.ts";
import type { Adapter, Parameter, ParameterValues, Statement } from "./values.ts";

/** The JSON of a request, with the values that the parameters had when it was created. */
export interface Body {
  /** The format that every agent accepts. */
  plain(): string;
  /** The format with base64 blobs and one SQL text for many rows. Undefined if it would save little. */
  compact?: string;
}

/** The blob size from which the compact format is worthwhile. */
const largeBlob = 1_024;

/** Parameters, already encoded as JSON except for blobs. */
interface Arguments {
  names?: string[];
  values: (string | Uint8Array)[];
}

/** Encodes a statement in the plain format. */
export function encodeStatement(statement: Statement, adapters: readonly Adapter[] = []): string {
  return statementBody(statement, adapters, false).plain();
}

export function statementBody(statement: Statement, adapters: readonly Adapter[], mayBeCompact = true): Body {
  if (typeof statement === "string") {
    const json = encodeText(statement, "the SQL");
    return { plain: () => json };
  }
  const sql = encodeText(statement[0], "the SQL");
  const given = encodeParameters(statement[1] ?? [], adapters, "");
  const isCompact = mayBeCompact && given.values.some((value) => typeof value !== "string" && value.length > largeBlob);
  return {
    plain: () => `[${sql},${join(given, asNumbers)}]`,
    compact: isCompact ? `{"sql":${sql},"args":${join(given, asBase64)}}` : undefined,
  };
}

export function transactionBody(statements: readonly Statement[], adapters: readonly Adapter[]): Body {
  const bodies = statements.map((statement) => statementBody(statement, adapters));
  const isCompact = bodies.some((body) => body.compact !== undefined);
  return {
    plain: () => `[${bodies.map((body) => body.plain()).join()}]`,
    compact: isCompact ? `[${bodies.map((body) => body.compact ?? body.plain()).join()}]` : undefined,
  };
}

/** Encodes a transaction that runs one statement per row. */
export function manyBody(text: string, rows: readonly ParameterValues[], adapters: readonly Adapter[]): Body {
  const sql = encodeText(text, "the SQL");
  const many = rows.map((row, index) => encodeParameters(row, adapters, ` of row ${index + 1}`));
  return {
    plain: () => `[${many.map((given) => `[${sql},${join(given, asNumbers)}]`).join()}]`,
    compact: `[{"sql":${sql},"many":[${many.map((given) => join(given, asBase64)).join()}]}]`,
  };
}

const asNumbers = (blob: Uint8Array) => `[${blob.join()}]`;
const asBase64 = (blob: Uint8Array) => `{"base64":"${toBase64(blob)}"}`;

function join({ names, values }: Arguments, encodeBlob: (blob: Uint8Array) => string): string {
  const texts = values.map((value) => typeof value === "string" ? value : encodeBlob(value));
  return names ? `{${texts.map((text, index) => `${names[index]}:${text}`).join()}}` : `[${texts.join()}]`;
}

function encodeParameters(parameters: ParameterValues, adapters: readonly Adapter[], where: string): Arguments {
  if (Array.isArray(parameters)) {
    // Unlike `map`, this visits the holes of a sparse array.
    return { values: Array.from(parameters, (value, index) => encodeValue(value, `parameter ${index + 1}${where}`, adapters)) };
  }
  if (kindOf(parameters) !== "Object") {
    throw new PatinaError(`the parameters${where} are a ${kindOf(parameters)}: pass an array, or an object with names such as ":id"`);
  }
  const names = Object.keys(parameters).map((name) => {
    // The agent would bind NULL to a name that it does not find.
    if (!/^[:@$]/.test(name)) throw new PatinaError(`parameter ${name}${where}: write the name as in the SQL, such as ":${name}"`);
    return encodeText(name, `the name of parameter ${name}${where}`);
  });
  return { names, values: Object.entries(parameters).map(([name, value]) => encodeValue(value, `parameter ${name}${where}`, adapters)) };
}

function encodeValue(value: Parameter, name: string, adapters: readonly Adapter[]): string | Uint8Array {
  if (typeof value === "string") return encodeText(value, name);
  if (typeof value === "bigint" && BigInt.asIntN(64, value) === value) return `${value}`;
  if (typeof value === "number" && Number.isFinite(value)) {
    // Beyond 2^53, the shortest decimal form of this number would be parsed as a different integer.
    const isLarge = Math.abs(value) > Number.MAX_SAFE_INTEGER && value >= -(2 ** 63) && value < 2 ** 63;
    return `${isLarge ? BigInt(value) : value}`;
  }
  if (value === null || typeof value === "boolean") return `${value}`;
  if (typeof value === "object") {
    for (const adapter of adapters) {
      const adapted = naming(name, () => adapter(value));
      if (adapted !== undefined) return encodeValue(adapted, name, []);
    }
  }
  const kind = kindOf(value);
  if (kind === "Uint8Array") return new Uint8Array(value as Uint8Array);
  // The agent would do the same, but would treat an array of small integers as a BLOB.
  if (kind === "Array" || kind === "Object") return encodeText(naming(name, () => JSON.stringify(value, refuseLosses)), name);
  const shown = typeof value === "object" || typeof value === "function" ? `[object ${kind}]` : String(value);
  const advice = kind === "Date"
    ? "pass its toISOString(), or make the client with adapters: [isoDates]"
    : "pass null, a boolean, a finite number, a bigint of 64 bits, a string, a Uint8Array or a JSON value, or give the client an adapter";
  throw new PatinaError(`${name} is ${shown}: ${advice}`);
}

function encodeText(text: string, name: string): string {
  if (typeof text !== "string") throw new PatinaError(`${name} is ${String(text)}, but must be a string`);
  const half = text.isWellFormed?.() ? null : /\p{Surrogate}/u.exec(text);
  if (half === null) return JSON.stringify(text);
  throw new PatinaError(`${name} has a lone surrogate at index ${half.index}: cut strings between characters, or pass its toWellFormed()`);
}

/** JSON would silently turn these into `null` or `{}`. */
function refuseLosses(key: string, value: unknown): unknown {
  const isLost = typeof value === "number"
    ? !Number.isFinite(value)
    : typeof value === "bigint" || value instanceof Map || value instanceof Set || value instanceof ArrayBuffer ||
      ArrayBuffer.isView(value);
  if (isLost) throw new Error(`JSON cannot represent the ${typeof value === "number" ? value : kindOf(value)} at "${key}"`);
  return value;
}

function naming<T>(name: string, make: () => T): T {
  try {
    return make();
  } catch (cause) {
    throw new PatinaError(`${name} cannot be stored: ${describe(cause)}`, { cause });
  }
}

function kindOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}
