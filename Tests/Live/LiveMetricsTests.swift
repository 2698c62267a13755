// Goal: the documentation lists the numbers that only live runs have, in the words of the code.
// Method: the tables between marks in docs/reference/live-accuracy.md are compared with what the code declares.

import Foundation
import PatinaSim
import Testing

@testable import PatinaLive

@Suite struct LiveMetricsTests {
    private func table(_ name: String) throws -> String {
        let document = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../../docs/reference/live-accuracy.md")
        let text = try String(contentsOf: document, encoding: .utf8)
        let begin = try #require(text.firstRange(of: "<!-- \(name) -->\n"))
        let end = try #require(text.firstRange(of: "<!-- end of \(name) -->"))
        return String(text[begin.upperBound..<end.lowerBound])
    }

    @Test("live: the tables of metrics are the code's")
    func tables() throws {
        #expect(try table("delay error") == Catalogue.table(of: [LiveMetrics.delayError]))
        #expect(try table("live metrics") == Catalogue.table(of: LiveMetrics.numbers))
    }
}
