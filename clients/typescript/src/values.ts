import { fromBase64 } from "./base64.ts";
import { PatinaError } from "./errors.ts";

/**
 * What SQLite stores, as it arrives: NULL, INTEGER and REAL, TEXT, BLOB.
 *
 * An integer that a `number` cannot hold exactly (beyond 2^53 - 1, either way) arrives as a `bigint`.
 */
export type Value = null | number | bigint | string | Uint8Array;

/**
 * What a statement's parameter may be. `true` and `false` are stored as 1 and 0, a number without a fraction as INTEGER, arrays and other
 * objects as JSON text, unless an `Adapter` makes something else of them.
 */
export type Parameter = Value | boolean | object;

/** By position (`?`, `?1`), or by name with the sigil that it has in the SQL: `{ ":id": 1 }`. */
export type ParameterValues = readonly Parameter[] | { readonly [name: `${":" | "@" | "$"}${string}`]: Parameter };

/** SQL, alone or with the values of its parameters. */
export type Statement = string | readonly [sql: string, parameters?: ParameterValues];

/** A row by the names of its columns. */
export type Row = Record<string, Value>;

/** What is stored in place of a parameter that is an object; undefined for one that it does not know. */
export type Adapter = (value: object) => Parameter | undefined;

/** A value as it travels: a BLOB is an array of integers or base64, and an integer that would lose digits an object (`parseLine`). */
export type Cell = null | number | string | number[] | { base64: string } | { integer: string };

export function decodeCell(cell: Cell): Value {
  if (cell === null || typeof cell !== "object") return cell;
  if (Array.isArray(cell)) return new Uint8Array(cell);
  return "base64" in cell ? fromBase64(cell.base64) : BigInt(cell.integer);
}

/** In the same array. */
export function decodeCells(cells: Cell[]): Value[] {
  const values = cells as Value[];
  for (let index = 0; index < cells.length; index += 1) {
    if (typeof cells[index] === "object") values[index] = decodeCell(cells[index]);
  }
  return values;
}

/** As SQLite does it: the second `id` is `id:1`. */
export function uniqueNames(columns: string[]): string[] {
  const names = new Set<string>();
  for (const column of columns) {
    let name = column;
    for (let count = 1; names.has(name); count += 1) name = `${column}:${count}`;
    names.add(name);
  }
  return [...names];
}

/** How cells become an object. Throws a `PatinaError` when two columns have one name, because a value would be lost. */
export function objectShape<T>(columns: string[], reader?: (row: Row) => T): (cells: Cell[]) => T {
  const twice = columns.find((name, index) => columns.indexOf(name) !== index);
  if (twice !== undefined) {
    throw new PatinaError(`two columns are named ${twice}: give one another name with AS, or read the rows as arrays`);
  }
  // A copy has all members at once, and one that is called `__proto__` as its own.
  const empty: Row = Object.fromEntries(columns.map((name) => [name, null]));
  const names = [...columns];
  return (cells) => {
    const row = { ...empty };
    for (let index = 0; index < names.length; index += 1) row[names[index]] = decodeCell(cells[index]);
    return reader ? reader(row) : row as T;
  };
}
