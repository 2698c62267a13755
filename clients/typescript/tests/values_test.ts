// How values travel: nothing here does input or output.

import { deepStrictEqual as equal, throws } from "node:assert/strict";
import { parseLine, parseLines } from "../src/lines.ts";
import { adapter, column, isoDates, rowOf, uuidBytes } from "../src/rows.ts";
import { encodeStatement } from "../src/statements.ts";
import { givesRows } from "../src/transaction.ts";
import { decodeCells, objectShape, type Parameter, uniqueNames, type Value } from "../src/values.ts";

function decoded(cells: string) {
  return decodeCells((parseLine(`{"row":[1,${cells}]}`) as { row: [number, []] }).row[1]);
}

Deno.test("statements are encoded", () => {
  equal(encodeStatement("SELECT 1"), '"SELECT 1"');
  equal(encodeStatement(["SELECT ?"]), '["SELECT ?",[]]');
  equal(
    encodeStatement(["?", [null, true, 1, 1.5, 2n ** 62n, 'a"', Uint8Array.of(0, 255)]]),
    '["?",[null,true,1,1.5,4611686018427387904,"a\\"",[0,255]]]',
  );
  equal(encodeStatement(["?", [[1, 255], { a: ['"'] }]]), String.raw`["?",["[1,255]","{\"a\":[\"\\\"\"]}"]]`);
  equal(encodeStatement([":a, $b", { ":a": 1, "$b": new Uint8Array() }]), '[":a, $b",{":a":1,"$b":[]}]');
});

Deno.test("parameters that would arrive as something else are refused, by name", () => {
  for (const value of [NaN, Infinity, 2n ** 63n, undefined, new Date(0), new Uint16Array(1)]) {
    throws(() => encodeStatement(["?, ?", [1, value as Parameter]]), /^PatinaError: parameter 2 is /);
  }
  throws(() => encodeStatement(["?", { id: 1 } as never]), /parameter id: write the name as in the SQL, such as ":id"/);
});

Deno.test("integers keep their digits, and everything else is left alone", () => {
  equal(decoded("[9007199254740991,9007199254740992,-9223372036854775808]"), [2 ** 53 - 1, 2n ** 53n, -(2n ** 63n)]);
  equal(decoded('["9007199254740993","\\"9007199254740993","\\\\",9007199254740993]'), [
    "9007199254740993",
    '"9007199254740993',
    "\\",
    2n ** 53n + 1n,
  ]);
  equal(decoded("[0.12345678901234567,1.0e17,12345678901234567.0,-0.5e-10]"), [0.12345678901234567, 1e17, 12345678901234567, -0.5e-10]);
  equal(decoded('["{\\"integer\\":\\"1\\"}",[1,2],[],null]'), ['{"integer":"1"}', Uint8Array.of(1, 2), new Uint8Array(), null]);
});

Deno.test("columns of one name are refused, and every name is a name", () => {
  throws(() => objectShape(["id", "text", "id"]), /two columns are named id/);
  equal(uniqueNames(["id", "id:1", "id", "a"]), ["id", "id:1", "id:2", "a"]);
  equal(Object.keys(objectShape<object>(["__proto__", "1"])([2, 3])).sort(), ["1", "__proto__"]);
});

Deno.test("lines keep their large integers wherever these stand, and signs of life are no lines", () => {
  const large = { integer: "9007199254740993" };
  equal(parseLines('\n  {"row":[1,[1]]}\n \n{"notify":["update",[9007199254740993]]}\n'), [{ row: [1, [1]] }, {
    notify: ["update", [large]],
  }]);
  equal(parseLines('{"position":1}\n {"change":{"new":{"a":9007199254740993}}}'), [{ position: 1 }, { change: { new: { a: large } } }]);
  equal([parseLines(""), decoded('[{"base64":"AP8="},{"base64":""}]')], [[], [Uint8Array.of(0, 255), new Uint8Array()]]);
});

Deno.test("what JSON would lose within an object is refused, by name", () => {
  const circle: object[] = [];
  circle.push(circle);
  for (const value of [{ a: NaN }, [1n], { a: new Map() }, [new Set()], { a: Uint8Array.of(1) }, circle]) {
    throws(() => encodeStatement(["?", { ":a": value }]), /^PatinaError: parameter :a cannot be stored/);
  }
  throws(() => encodeStatement(["?", new Array(1)]), /parameter 1 is undefined/);
  throws(() => encodeStatement(["?", new Map() as never]), /the parameters are a Map/);
});

Deno.test("adapters make parameters", () => {
  class Cents {
    constructor(readonly amount: bigint) {}
  }
  const adapters = [isoDates, adapter(Cents, (cents) => cents.amount)];
  equal(encodeStatement(["", [new Date(0), new Cents(5n), [1]]], adapters), '["",["1970-01-01T00:00:00.000Z",5,"[1]"]]');
  throws(() => encodeStatement(["", [new Date(NaN)]], adapters), /parameter 1 cannot be stored/);
  throws(() => encodeStatement(["", [new Date(0)]]), /toISOString\(\), or make the client with adapters: \[isoDates\]/);
});

Deno.test("readers take what fits, and nothing else", () => {
  const uuid = "123e4567-e89b-12d3-a456-426614174000";
  const cases: [(value: Value) => unknown, fits: [Value, unknown][], others: Value[]][] = [
    [column.integer, [[1, 1]], [1.5, "1", 2n ** 60n]],
    [column.bigint, [[1, 1n], [2n ** 60n, 2n ** 60n]], [1.5, 1e20]],
    [column.number, [[1.5, 1.5]], ["1", 2n ** 60n]],
    [column.text, [["", ""]], [1]],
    [column.blob, [[Uint8Array.of(1), Uint8Array.of(1)]], ["a"]],
    [column.boolean, [[0, false], [1, true]], [2]],
    [column.date, [["1970-01-01 00:00:01", new Date(1_000)], ["1970-01-01T01:00+01:00", new Date(0)]], ["2027-02-30", "May 1", 0]],
    [column.uuid, [[uuid.toUpperCase(), uuid], [uuidBytes(uuid), uuid]], ["123", Uint8Array.of(1)]],
    [column.decimal, [["0.10", "0.10"], [3, "3"]], [0.1, "a"]],
    [column.json, [["null", null], ["[1]", [1]]], ["{"]],
    [column.oneOf("new", "done"), [["new", "new"]], ["old"]],
  ];
  for (const [reader, fits, others] of cases) {
    for (const [value, wanted] of fits) equal(rowOf({ a: reader })({ a: value, b: 1 }), { a: wanted });
    for (const value of [null, ...others]) throws(() => rowOf({ a: reader })({ a: value }), /^PatinaError: column a: /);
    equal(column.nullable(reader)(null), null);
  }
  throws(() => rowOf({ a: column.text })({ b: 1 }), /there is no column a, only b/);
});

Deno.test("statements that give rows are told from those that give none", () => {
  const giving = ["select 1", "/* a */ VALUES (1)", "WITH a AS (SELECT 1) SELECT replace(1, 2, 3)", "DELETE FROM a -- b\nreturning *"];
  const others = [
    "INSERT INTO a SELECT 1",
    "WITH a AS (SELECT 1) UPDATE b SET c = 'it''s returning' -- returning",
    'INSERT INTO "returning" VALUES (:returning)',
    "SAVEPOINT a",
  ];
  equal([giving.filter(givesRows), others.filter(givesRows)], [giving, []]);
});
