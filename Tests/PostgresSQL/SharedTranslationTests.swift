import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import Testing

/// Which statements share a translation. `scripts/e2e/postgres_rows.py` compares their responses with those of separate translations.
@Suite struct SharedTranslationTests {
    private func query(_ text: String) throws -> ParameterizedQuery {
        ParameterizedQuery(try ParseTree(text).statements[0].node, try #require(QueryShape(text)))
    }

    @Test(arguments: [
        ("SELECT 1, name FROM people WHERE id = -2 AND age + 3 IN (4, 5) ORDER BY 1 LIMIT 6", [1, 3, 4]),
        ("SELECT 1 FROM pets WHERE facts ->> 'a' = 'it''s' AND name LIKE 'r%' AND fed > interval '3' day", [2]),
        ("INSERT INTO days VALUES ('2024-01-01'::date, 1) ON CONFLICT (day) WHERE visits > 2 DO UPDATE SET visits = 3", [0, 1, 3]),
        ("UPDATE people /* 1 /* ' */ 2 */ SET \"a 3\" = b4 + 5, c = d -6 -- 7\n WHERE name = 'a'\n'b'", [0]),
    ])
    func onlyDataBecomesParameters(text: String, replaced: [Int]) throws { #expect(try query(text).literalIndices == replaced) }

    @Test func literalsOfOtherTypesHaveOtherKeys() {
        let literals = ["1", "-1", "2147483648", "1.0", "'1'"]
        #expect(Set(literals.compactMap { QueryShape("SELECT \($0)")?.key }).count == literals.count)
        #expect(QueryShape("SELECT 1, 'a'")?.key == QueryShape("SELECT 22, ''''")?.key)
        for rest in ["$1", "$$a$$", "E'\\''", "U&'a'", "1e3", "1..2", "'a", "\"a"] { #expect(QueryShape("SELECT 1, " + rest) == nil) }
    }

    @Test func valuesAreConvertedOnceOrDeclined() throws {
        func text(_ name: String, _ balance: String, _ born: String) -> String {
            "UPDATE people SET name = '\(name)', balance = \(balance) WHERE born = '\(born)'"
        }
        let database = try SampleDatabase()
        let shared = try #require(SharedTranslation(try query(text("a", "1.5", "2024-01-01")), database.translator))
        func values(_ text: String) -> [Value]? { QueryShape(text).flatMap { shared.values(for: $0, database.context) } }
        let converted = try #require(values(text("b", "2.555", "2000-01-03")))
        #expect(converted.starts(with: [.text("b"), .text("2.555"), .integer(2)]) && converted.contains(.real(2.56)))
        #expect(values(text("a name that is too long", "1.5", "2024-01-01")) == nil)
        #expect(values(text("a", "1000000.0", "2024-01-01")) == nil)
        #expect(values(text("a", "1.5", "2024-02-30")) == nil)
        for day in ["today", "12:00 today"] { #expect(values(text("a", "1.5", day)) == nil) }
    }
}
