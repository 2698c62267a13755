// Custom types: adapters convert them to parameters, and readers convert rows to them.

import { PatinaError } from "./errors.ts";
import { describe } from "./failure.ts";
import type { Adapter, Parameter, Row, Value } from "./values.ts";

/** Converts a row to the program's type, and throws if it does not fit: `rowOf({…})`, or the `parse` of a schema library. */
export type RowReader<T> = (row: Row) => T;

/** Converts a value to the program's type, and throws if it does not fit. */
export type ColumnReader<T> = (value: Value) => T;

export interface RowOptions<T> {
  /** Checks each row and determines its type. Without it, `T` is not checked. */
  row?: RowReader<T>;
}

/** Stores instances of a class as the result of `store`: `adapter(Decimal, (price) => price.toFixed())`. */
export function adapter<T extends object>(type: abstract new (...parameters: never[]) => T, store: (value: T) => Parameter): Adapter {
  return (value) => value instanceof type ? store(value) : undefined;
}

/** Stores a `Date` as `2027-01-31T12:00:00.000Z`, which sorts by time and which SQLite's functions read. `column.date` reads it. */
export const isoDates: Adapter = adapter(Date, (date) => date.toISOString());

const uuidPattern = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;

/** Converts a UUID to a BLOB of 16 bytes, which `column.uuid` reads. Throws a `PatinaError` for any other string. */
export function uuidBytes(uuid: string): Uint8Array {
  if (!uuidPattern.test(uuid)) throw new PatinaError("the text is not a UUID such as 123e4567-e89b-12d3-a456-426614174000");
  return Uint8Array.from(uuid.match(/[\da-f]{2}/gi)!, (pair) => parseInt(pair, 16));
}

/** Creates a reader for these columns, which ignores all others. It throws a `PatinaError` that names the failing column. */
export function rowOf<T extends object>(columns: { [Name in keyof T]: ColumnReader<T[Name]> }): RowReader<T> {
  const readers = Object.entries<ColumnReader<unknown>>(columns);
  return (row) =>
    Object.fromEntries(readers.map(([name, read]) => {
      if (!Object.hasOwn(row, name)) throw new PatinaError(`there is no column ${name}, only ${Object.keys(row).join(", ")}`);
      try {
        return [name, read(row[name])];
      } catch (cause) {
        throw new PatinaError(`column ${name}: ${describe(cause)}`, { cause });
      }
    })) as T;
}

/** Readers for common column types. Only `nullable` accepts NULL. */
export interface Columns {
  /** Accepts magnitudes up to 2^53 - 1. */
  integer: ColumnReader<number>;
  bigint: ColumnReader<bigint>;
  number: ColumnReader<number>;
  text: ColumnReader<string>;
  blob: ColumnReader<Uint8Array>;
  /** Accepts 0 and 1. */
  boolean: ColumnReader<boolean>;
  /** Accepts text as written by `isoDates` or SQLite's `datetime()`. A time without a zone is UTC. */
  date: ColumnReader<Date>;
  /** Accepts text or 16 bytes, and returns lower case. */
  uuid: ColumnReader<string>;
  /** Returns the digits of a text or an integer. A REAL is rejected, because it has already lost precision. */
  decimal: ColumnReader<string>;
  json: ColumnReader<unknown>;
  nullable<T>(reader: ColumnReader<T>): ColumnReader<T | null>;
  oneOf<const T extends Value>(...values: T[]): ColumnReader<T>;
}

export const column: Columns = {
  integer: expecting("an integer of at most 53 bits", (value) => Number.isSafeInteger(value) ? value as number : undefined),
  bigint: expecting("an integer", (value) => isInteger(value) ? BigInt(value) : undefined),
  number: expecting("a number", (value) => typeof value === "number" ? value : undefined),
  text: expecting("text", (value) => typeof value === "string" ? value : undefined),
  blob: expecting("a blob", (value) => value instanceof Uint8Array ? value : undefined),
  boolean: expecting("0 or 1", (value) => value === 0 || value === 1 ? value === 1 : undefined),
  date: expecting("a date such as 2027-01-31T12:00:00Z", readDate),
  uuid: expecting("a UUID", readUUID),
  decimal: expecting("digits in a column of type TEXT", (value) => {
    return isInteger(value) || (typeof value === "string" && /^[-+]?\d+(\.\d+)?(e[-+]?\d+)?$/i.test(value)) ? `${value}` : undefined;
  }),
  json: expecting("JSON text", (value) => typeof value === "string" ? JSON.parse(value) : undefined),
  nullable: (reader) => (value) => value === null ? null : reader(value),
  oneOf: (...values) => expecting(`one of ${values.join(", ")}`, (value) => values.find((each) => each === value)),
};

/** The message names the value's type and not the value, because messages end up in logs. */
function expecting<T>(wanted: string, read: (value: Value) => T | undefined): ColumnReader<T> {
  return (value) => {
    const result = read(value);
    if (result !== undefined) return result;
    const kinds: Record<string, string> = { string: "a text", number: "a number", bigint: "a bigint", object: "a blob" };
    throw new PatinaError(`${value === null ? "NULL" : kinds[typeof value]} is not ${wanted}`);
  };
}

function isInteger(value: Value): value is number | bigint {
  return typeof value === "bigint" || Number.isSafeInteger(value);
}

function readDate(value: Value): Date | undefined {
  const pattern = /^((?:\d{4}|[-+]\d{6})-\d\d-(\d\d))(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[-+]\d\d:\d\d)?)?$/;
  const parts = typeof value === "string" ? pattern.exec(value) : null;
  if (parts === null) return;
  const [, day, dayOfMonth, time = "00:00", zone = "Z"] = parts;
  const date = new Date(`${day}T${time}${zone}`);
  // `Date` would turn February 30 into a day in March.
  return Number.isNaN(date.getTime()) || new Date(day).getUTCDate() !== Number(dayOfMonth) ? undefined : date;
}

function readUUID(value: Value): string | undefined {
  if (typeof value === "string") return uuidPattern.test(value) ? value.toLowerCase() : undefined;
  if (!(value instanceof Uint8Array) || value.length !== 16) return;
  return Array.from(value, (byte) => byte.toString(16).padStart(2, "0")).join("").replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}
