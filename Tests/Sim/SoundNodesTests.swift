// Goal: checks accuse no node that is sound, also where faults meet that seldom do, and still find one that is not.
// Method: small scenarios in which everything is as it must be; one with a row that a foreign hand has changed.

import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimEngine

@Suite struct SoundNodesTests {
    private func run(_ text: String, seed: UInt64 = 1, duration: String = "20s", nodes: Int = 3) throws -> SimulationReport {
        let head = """
            format = 1
            name = "sound"
            about = "Nothing is wrong here."
            [run]
            duration = "\(duration)"
            warmup = "2s"
            drain = "4s"
            [topology]
            nodes = \(nodes)

            """
        return Simulation(scenario: try Scenario.parse(head + text, file: "sound.toml"), seed: seed).run()
    }

    private func table(_ columns: String) -> String { "CREATE TABLE items (id INTEGER PRIMARY KEY NOT NULL, \(columns));" }

    /// One node whose table changes at 6 s, and again at 9 s.
    private func rollout(_ first: String, _ second: String, _ third: String) -> String {
        """
        [schema]
        sql = "\(first)"
        [[workload]]
        kind = "upsert"
        table = "items"
        rate = "10/s"
        keys = { dist = "uniform", n = 30 }
        to = "once.start"
        [[fault]]
        id = "once"
        kind = "schema-change"
        select = "*"
        at = "6s"
        sql = ["\(second)"]
        destructive = "yes"
        [[fault]]
        id = "twice"
        kind = "schema-change"
        select = "*"
        at = "9s"
        sql = ["\(third)"]
        destructive = "yes"
        [[check]]
        always = "matches-oracle"
        [[check]]
        always = "no-acked-write-lost"
        """
    }

    @Test(
        "sound nodes: a column whose type changes, and changes back, or that goes and comes back",
        arguments: [
            ("amount INTEGER, b TEXT", "amount TEXT, b TEXT", "amount INTEGER, b TEXT"),
            ("amount INTEGER, b TEXT", "b TEXT", "amount INTEGER, b TEXT"),
            ("amount REAL, b BLOB", "amount TEXT, b TEXT", "amount BLOB, b INTEGER"),
            ("amount TEXT, b REAL", "amount INTEGER, b INTEGER", "b TEXT"),
            ("amount INTEGER, b TEXT", "amount INTEGER, b TEXT, c INTEGER DEFAULT 7", "amount INTEGER, b TEXT, c TEXT DEFAULT '8'"),
        ])
    func types(first: String, second: String, third: String) throws {
        for nodes in [1, 3] {
            let report = try run(rollout(table(first), table(second), table(third)), nodes: nodes)
            #expect(report.valid, "\(nodes) nodes: \(report.failures)")
            #expect(report.checks.allSatisfy { $0.isJudged }, "\(report.checks)")
        }
    }

    @Test("sound nodes: a table that is dropped, and made again, is not evaluated, and the report says so")
    func droppedTable() throws {
        let report = try run(rollout(table("a TEXT"), "DROP TABLE IF EXISTS items;", table("a TEXT")))
        #expect(report.valid, "\(report.failures)")
        let oracle = try #require(report.checks.first { $0.name == "always matches-oracle" })
        #expect(!oracle.isJudged && oracle.detail.contains("dropped"), "\(oracle.detail)")
    }

    @Test("sound nodes: a value that is not what was written is found, also where the column's type has changed since")
    func foreignHand() throws {
        let report = try run(
            rollout(table("amount INTEGER"), table("amount TEXT"), table("amount TEXT"))
                + "\n[[fault]]\nid = \"hand\"\nkind = \"foreign-write\"\nselect = \"node:1\"\nat = \"12s\"\n")
        #expect(report.failures.contains("matches-oracle: ") && report.failures.contains("items, row"), "\(report.failures)")
    }

    @Test("sound nodes: a backup of a time at which the disk was empty makes a new machine", arguments: ["kept", "lost", "old"])
    func backupOfNothing(reservation: String) throws {
        let report = try run(
            """
            [[workload]]
            kind = "upsert"
            rate = "20/s"
            [[fault]]
            kind = "restore-backup"
            select = "node:1"
            reservation = "\(reservation)"
            age = "20s"
            loses = "nothing"
            at = "8s"
            for = "1s"
            [[check]]
            never = "version-reused"
            [[check]]
            always = "matches-oracle"
            [[check]]
            always = "no-acked-write-lost"
            """)
        #expect(report.valid, "\(report.failures)")
        #expect(report.faults.allSatisfy { $0.strikes > 0 })
    }

    @Test("sound nodes: a clone says that it has a transaction, and its original does not", arguments: 1...4 as ClosedRange<UInt64>)
    func confirmedByCopy(seed: UInt64) throws {
        let report = try run(
            """
            [[link]]
            latency = "2ms..8ms"
            [[workload]]
            kind = "upsert"
            rate = "30/s"
            keys = { dist = "uniform", n = 300 }
            confirm = 1
            [[fault]]
            kind = "clone"
            select = "node:1"
            of = "node:0"
            loses = "nothing"
            at = "7s"
            for = "2s"
            [[check]]
            always = "confirmed-is-held"
            """, seed: seed, nodes: 4)
        #expect(report.valid, "\(report.failures)")
    }

    @Test("sound nodes: an objection is read after the machine that made it is gone", arguments: 1...3 as ClosedRange<UInt64>)
    func lateObjection(seed: UInt64) throws {
        let report = try run(
            """
            [[fault]]
            kind = "pause"
            select = "node:1"
            at = "10s"
            for = "9s"
            [[fault]]
            kind = "pause"
            select = "node:0"
            at = "18900ms"
            for = "5s"
            [[fault]]
            kind = "permanent-crash"
            select = "node:1"
            at = "21s"
            [[check]]
            always = "no-resurrection"
            """, seed: seed, duration: "40s", nodes: 2)
        #expect(report.valid, "\(report.failures)")
    }
}
