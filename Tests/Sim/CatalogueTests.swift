// Goal: the documentation describes faults, checks and metrics in the words of the code.
// Method: the tables between marks in the documents are compared with what the commands print.

import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimMeasures

@Suite struct CatalogueTests {
    private func table(_ name: String, in document: String = "reference/scenarios") throws -> String {
        let path = String(#filePath.dropLast("Tests/Sim/CatalogueTests.swift".count)) + "docs/\(document).md"
        let text = try FileAccess.read(path)
        let begin = try #require(text.firstRange(of: "<!-- \(name) -->\n"))
        let end = try #require(text.firstRange(of: "<!-- end of \(name) -->"))
        return String(text[begin.upperBound..<end.lowerBound])
    }

    /// The users' reference omits the rows that only test Patina itself.
    private func expectExcerpt(_ excerpt: String, of whole: String) {
        let rows = excerpt.split(separator: "\n")
        #expect(rows.count > 10)
        #expect(rows == whole.split(separator: "\n").filter { rows.contains($0) })
    }

    @Test("catalogue: the table of faults is the code's")
    func faults() throws { expectExcerpt(try table("faults"), of: Catalogue.faults) }

    @Test("catalogue: the table of checks is the code's")
    func checks() throws { expectExcerpt(try table("checks"), of: Catalogue.checks) }

    @Test("catalogue: the table of chaos points is the code's, and their names are their own")
    func chaos() throws {
        #expect(try table("chaos points", in: "../Sources/Sim/testing-patina") == Catalogue.chaos)
        #expect(ChaosPoint.allCases.count >= 12 && ChaosPoint.allCases.count <= 64)
        #expect(Set(ChaosPoint.allCases.map(\.name)).count == ChaosPoint.allCases.count)
        #expect(ChaosPoint.allCases.allSatisfy { ChaosPoint(name: $0.name) == $0 && !$0.summary.isEmpty })
    }

    @Test("catalogue: the tables of metrics are the code's, and each has a name of its own")
    func metrics() throws {
        #expect(try table("distributions", in: "reference/simulation-metrics") == Catalogue.distributions)
        expectExcerpt(try table("metrics", in: "reference/simulation-metrics"), of: Catalogue.plainMetrics)
        #expect(try table("series", in: "reference/simulation-metrics") == Catalogue.series)
        #expect(try table("calibration", in: "reference/live-accuracy") == Catalogue.table(of: LiveTimings.distributions))
        #expect(try table("exactness", in: "reference/live-accuracy") == Catalogue.table(of: LiveTimings.exactness))
        let names = ReportMetrics.names + LiveTimings.metrics.map(\.name)
        #expect(names.count > 50 && Set(names).count == names.count)
        #expect(ReportMetrics.onlySimulated.isSubset(of: names))
    }

    @Test("catalogue: kinds of faults have names of their own, a summary, and no key that all faults have")
    func kinds() {
        let names = FaultKind.all.map(\.name)
        #expect(names.count >= 24)
        #expect(Set(names).count == names.count)
        for kind in FaultKind.all {
            #expect(!kind.summary.isEmpty && !kind.engines.isEmpty)
            #expect((kind.notLive == nil) == kind.engines.contains(.live), "\(kind.name)")
            let keys = kind.keys.map(\.name)
            #expect(Set(keys).count == keys.count)
            #expect(Set(keys).isDisjoint(with: ["id", "kind", "at", "every", "from", "to", "for"]))
        }
    }
}
