import PatinaCore
import Testing

@Suite("Statement collector") struct StatementCollectorTests {
    @Test("collector: statements come out as they went in, whatever their parameters, over several pages")
    func roundTrip() {
        let parameters: [Statement.Parameters] = [
            .none, .positional([]), .positional([.null, .integer(.min), .integer(7), .real(-0.5), .text([0xFF, 0]), .blob([])]),
            .named([]), .named([.init(name: ":ä", value: .text(Array("x".utf8))), .init(name: "$b", value: .blob([1, 2]))]),
            // Not in a page with others: too long, and nothing that the encoding has.
            .positional([.text([UInt8](repeating: 0x61, count: 5_000))]), .named([.init(name: "@c", value: .real(.infinity))]),
        ]
        let statements = (0..<20_000).map { Statement("SELECT \($0 / 1_000)", parameters[$0 % parameters.count]) }
        var collector = StatementCollector()
        for statement in statements { collector.append(statement) }
        #expect(collector.count == 20_000)
        let (taken, rest) = (collector.take(), collector.take())
        #expect(taken == statements && rest.isEmpty)

        collector.append(Statement("a", .positional([.real(.nan), .integer(1)])))
        let special = collector.take()
        #expect("\(special[0].parameters)".contains("nan"), "it is kept as it is")
    }

    @Test("collector: a statement can be changed afterwards, and the others keep what they have")
    func change() {
        var collector = StatementCollector()
        for number in 0..<3 { collector.append(Statement("a", .positional([.integer(Int64(number))]))) }
        var statements = collector.take()
        statements[1].parameters = .none
        #expect(statements == [Statement("a", .positional([.integer(0)])), Statement("a"), Statement("a", .positional([.integer(2)]))])
        #expect(Set(statements).contains(Statement("a", .positional([.integer(2)]))))
    }
}
