import { fromBase64 } from "./base64.ts";
import { PatinaError } from "./errors.ts";

/**
 * A SQLite value: NULL, INTEGER or REAL, TEXT, BLOB.
 *
 * An integer that a `number` cannot hold exactly (a magnitude above 2^53 - 1) arrives as a `bigint`.
 */
export type Value = null | number | bigint | string | Uint8Array;

/**
 * A statement parameter. `true` and `false` are stored as 1 and 0, and a whole number as INTEGER. Arrays and other objects are stored as
 * JSON text, unless an `Adapter` converts them.
 */
export type Parameter = Value | boolean | object;

/** Parameters by position (`?`, `?1`), or by name including the prefix used in the SQL: `{ ":id": 1 }`. */
export type ParameterValues = readonly Parameter[] | { readonly [name: `${":" | "@" | "$"}${string}`]: Parameter };

/** SQL, alone or with the values of its parameters. */
export type Statement = string | readonly [sql: string, parameters?: ParameterValues];

/** A row, keyed by column name. */
export type Row = Record<string, Value>;

/** Converts an object parameter to the value to store. Returns undefined for objects that it does not handle. */
export type Adapter = (value: object) => Parameter | undefined;

/** A value in its wire format. A BLOB is an array of integers or base64, and a large integer is an object (see `parseLine`). */
export type Cell = null | number | string | number[] | { base64: string } | { integer: string };

export function decodeCell(cell: Cell): Value {
  if (cell === null || typeof cell !== "object") return cell;
  if (Array.isArray(cell)) return new Uint8Array(cell);
  return "base64" in cell ? fromBase64(cell.base64) : BigInt(cell.integer);
}

/** Decodes in place. */
export function decodeCells(cells: Cell[]): Value[] {
  const values = cells as Value[];
  for (let index = 0; index < cells.length; index += 1) {
    if (typeof cells[index] === "object") values[index] = decodeCell(cells[index]);
  }
  return values;
}

/** As in SQLite, the second `id` becomes `id:1`. */
export function uniqueNames(columns: string[]): string[] {
  const names = new Set<string>();
  for (const column of columns) {
    let name = column;
    for (let count = 1; names.has(name); count += 1) name = `${column}:${count}`;
    names.add(name);
  }
  return [...names];
}

/** Returns a converter from cells to an object. Throws a `PatinaError` for duplicate column names, because a value would be lost. */
export function objectShape<T>(columns: string[], reader?: (row: Row) => T): (cells: Cell[]) => T {
  const twice = columns.find((name, index) => columns.indexOf(name) !== index);
  if (twice !== undefined) {
    throw new PatinaError(`two columns are named ${twice}: give one another name with AS, or read the rows as arrays`);
  }
  // A copy of this object gets all members at once, and has one named `__proto__` as an own property.
  const empty: Row = Object.fromEntries(columns.map((name) => [name, null]));
  const names = [...columns];
  return (cells) => {
    const row = { ...empty };
    for (let index = 0; index < names.length; index += 1) row[names[index]] = decodeCell(cells[index]);
    return reader ? reader(row) : row as T;
  };
}
