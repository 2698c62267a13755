// Types of a program's own: adapters make parameters of them, readers make them of rows.

import { PatinaError } from "./errors.ts";
import { describe } from "./failure.ts";
import type { Adapter, Parameter, Row, Value } from "./values.ts";

/** Makes the program's type of a row, and throws for one that does not fit: `rowOf({…})`, or the `parse` of a schema library. */
export type RowReader<T> = (row: Row) => T;

/** Makes the program's type of a value, and throws for one that does not fit. */
export type ColumnReader<T> = (value: Value) => T;

export interface RowOptions<T> {
  /** Checks each row, and says its type. Without it `T` is believed. */
  row?: RowReader<T>;
}

/** Stores instances of a class as `store` says: `adapter(Decimal, (price) => price.toFixed())`. */
export function adapter<T extends object>(type: abstract new (...parameters: never[]) => T, store: (value: T) => Parameter): Adapter {
  return (value) => value instanceof type ? store(value) : undefined;
}

/** Stores a `Date` as `2027-01-31T12:00:00.000Z`, which sorts by time and which SQLite's functions read. `column.date` reads it. */
export const isoDates: Adapter = adapter(Date, (date) => date.toISOString());

const uuidPattern = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;

/** A UUID as a BLOB of 16 bytes. `column.uuid` reads it. Throws a `PatinaError` for other texts. */
export function uuidBytes(uuid: string): Uint8Array {
  if (!uuidPattern.test(uuid)) throw new PatinaError("the text is no UUID, such as 123e4567-e89b-12d3-a456-426614174000");
  return Uint8Array.from(uuid.match(/[\da-f]{2}/gi)!, (pair) => parseInt(pair, 16));
}

/** A reader of rows with these columns; others are left out. It throws a `PatinaError` that names the column. */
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

/** Readers of the usual columns. None takes NULL, but `nullable`. */
export interface Columns {
  /** Up to 2^53 - 1, either way. */
  integer: ColumnReader<number>;
  bigint: ColumnReader<bigint>;
  number: ColumnReader<number>;
  text: ColumnReader<string>;
  blob: ColumnReader<Uint8Array>;
  /** Of 0 and 1. */
  boolean: ColumnReader<boolean>;
  /** Of text as `isoDates` and SQLite's `datetime()` write it. Without a zone it is UTC. */
  date: ColumnReader<Date>;
  /** Of text or of 16 bytes; in lower case. */
  uuid: ColumnReader<string>;
  /** The digits of a text or an integer. A REAL has lost some already, and is refused. */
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

/** The message has the kind of the value and not the value: messages get into logs. */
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
  // `Date` makes a day in March of the 30th of February.
  return Number.isNaN(date.getTime()) || new Date(day).getUTCDate() !== Number(dayOfMonth) ? undefined : date;
}

function readUUID(value: Value): string | undefined {
  if (typeof value === "string") return uuidPattern.test(value) ? value.toLowerCase() : undefined;
  if (!(value instanceof Uint8Array) || value.length !== 16) return;
  return Array.from(value, (byte) => byte.toString(16).padStart(2, "0")).join("").replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}
