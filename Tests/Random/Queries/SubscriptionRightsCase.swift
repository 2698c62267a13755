import PatinaFeeds
import PatinaProtocol
import PatinaStore

/// Non-interference for the random queries of `QueryMaker`, asked and followed by a token that has no right to `hosts`: one database has
/// that table, one has it with other columns and rows, one has not. A client without a token subscribes to the same queries.
///
/// What must hold: the token gets the same rows, changes and errors from all three, and no query without `hosts` is forbidden.
package struct SubscriptionRightsCase {
    private static let own = """
        CREATE TABLE apps (id INTEGER PRIMARY KEY NOT NULL, x INTEGER, end TEXT, with REAL DEFAULT 1);
        CREATE TABLE placed (k TEXT NOT NULL, n INTEGER NOT NULL, x, window TEXT, PRIMARY KEY (k, n));
        """
    private static let others = [
        "CREATE TABLE hosts (h TEXT PRIMARY KEY NOT NULL, x INTEGER DEFAULT 2, left INTEGER)",
        "CREATE TABLE hosts (h TEXT PRIMARY KEY NOT NULL, other)", "",
    ]
    /// Words that are no tables here, although a plan takes them for one.
    private static let named = [
        "SELECT 1 AS hosts", "WITH hosts AS (SELECT 1) SELECT count(*) FROM hosts, apps", "SELECT id AS hosts FROM apps",
        "WITH hosts__patina_clock AS (SELECT 1 UNION SELECT 2) SELECT count(*) FROM hosts__patina_clock, apps",
        "WITH unused AS (SELECT * FROM hosts) SELECT id FROM apps", "SELECT * FROM temp.\"changed hosts\", apps",
    ]

    private let seed: UInt64
    private let leaks: Bool

    /// - Parameter leaks: the token has rights to `hosts` after all, so that the case has to fail.
    package init(seed: UInt64, leaks: Bool = false) { (self.seed, self.leaks) = (seed, leaks) }

    package func run() throws -> QueryCase.Outcome {
        var maker = QueryMaker(random: Random(seed: seed))
        let texts = (1..<QueryCase.queries).map { _ in maker.query() } + [Self.named[Int(seed % UInt64(Self.named.count))]]
        var outcome = QueryCase.Outcome()
        let worlds = try Self.others.indices.map { try answers(to: texts, world: $0) }
        for (index, text) in texts.enumerated() {
            let answers = worlds.map { $0[index] }
            outcome.comparisons += 1
            if answers[0].isFollowed { outcome.followed += 1 } else { outcome.refused += 1 }
            if answers.contains(where: { $0.text != answers[0].text }) {
                outcome.failure = "seed \(seed): answers differ\n  \(text)\n  " + answers.map(\.text).joined(separator: "\n  ")
            } else if answers[0].isForbidden, !text.contains("hosts") {
                outcome.failure = "seed \(seed): forbidden\n  \(text)\n  \(answers[0].text)"
            }
        }
        return outcome
    }

    private func answers(to texts: [String], world: Int) throws -> [(text: String, isFollowed: Bool, isForbidden: Bool)] {
        var rights = Rights(name: "token")
        rights.read = .named(leaks ? ["apps", "hosts", "placed"] : ["apps", "placed"])
        rights.follow = rights.read
        let (bearer, feed) = (Bearer(rights), CommitFeed())
        var options = StoreOptions()
        (options.simulated, options.feed) = (true, feed)
        let store = try Store(.memory(name: StoreLocation.uniqueName("followed-rights")), options: options)
        defer { store.close() }
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: Self.own + Self.others[world])])
        let subscriptions = try Subscriptions(
            store.readers(), feed: feed, log: nil, boot: "", random: Random(seed: 1), now: { .zero }, resumed: { _ in })
        defer { subscriptions.close() }
        let clients = texts.map { text in
            let (request, client) = (SubscriptionRequest(.query(Statement(text))), ReplayingClient())
            _ = subscriptions.subscribe(request, ReplayingClient())
            _ = subscriptions.subscribe(request, client, by: bearer)
            return client
        }
        var random = Random(seed: seed).fork("rows")
        for step in 0..<6 {
            subscriptions.turn()
            var statements = [
                "REPLACE INTO apps VALUES (\(random.below(4)), \(random.below(3)), 't', 1)",
                "REPLACE INTO placed VALUES ('t', \(random.below(4)), \(random.below(3)), '1')",
            ]
            if world < 2 { statements.append("REPLACE INTO hosts (h) VALUES ('\(step / (world + 1))')") }
            _ = try store.transact(statements.map { Statement($0) })
        }
        subscriptions.turn()
        let reader = try store.makeReader()
        defer { reader.close() }
        return zip(texts, clients).map { text, client in
            let asked = Result { () throws(StoreError) in
                let cursor = try reader.prepare(Statement(text), by: bearer)
                var rows: [[Value]] = []
                while let row = try cursor.next() { rows.append(row) }
                return rows
            }
            let told = "\(client.events) \(String(describing: client.refusal)) \(String(describing: client.end))"
            return ("\(asked) \(told)", client.id != nil, client.refusal?.code == .forbidden)
        }
    }
}
