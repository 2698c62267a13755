import PatinaAccess
import PatinaJSON
import PatinaProtocol

/// The replication lag between every pair of hosts, or of regions in a large cluster.
struct LagMatrix: Sendable {
    /// The maximum number of rows. With more hosts than this, the rows are the largest regions.
    static let placeLimit = 50

    let isByHost: Bool
    private(set) var places: [String] = []
    /// The lags that the hosts at `to` report for writes from `from`, at index `from * places.count + to`.
    private var cells: [[ArrivalLag]] = []

    init(_ all: [OverviewHost]) {
        let hosts = all.filter(\.member.state.isPresent)
        func isOfHost(_ lag: ArrivalLag) -> Bool { if case .host = lag.origin { true } else { false } }
        let hasRegionsOnly = hosts.contains { !$0.report.lags.isEmpty } && !hosts.contains { $0.report.lags.contains(where: isOfHost) }
        isByHost = hosts.count <= Self.placeLimit && !hasRegionsOnly
        var index: [ArrivalLag.Origin: Int] = [:]
        if isByHost {
            places = hosts.map(\.label)
            for (place, host) in hosts.enumerated() { index[.host(host.member.record.actor)] = place }
        } else {
            let sizes = Dictionary(hosts.map { ($0.region, 1) }, uniquingKeysWith: +)
            places = sizes.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.prefix(Self.placeLimit).map(\.key).sorted()
            for (place, region) in places.enumerated() { index[.region(region)] = place }
            for host in hosts { index[.host(host.member.record.actor)] = index[.region(host.region)] }
        }
        cells = Array(repeating: [], count: places.count * places.count)
        for host in hosts {
            guard let target = index[.host(host.member.record.actor)] else { continue }
            for lag in host.report.lags {
                if let source = index[lag.origin] { cells[source * places.count + target].append(lag) }
            }
        }
    }

    /// For a cell with several hosts: the median of their medians, and the highest 99th percentile.
    var json: JSONValue {
        func rows(_ statistic: ([ArrivalLag]) -> Duration?) -> JSONValue {
            .array(
                places.indices.map { source in
                    .array(places.indices.map { JSONValue.inSeconds(statistic(cells[source * places.count + $0])) })
                })
        }
        let medians = rows { $0.isEmpty ? nil : $0.map(\.median).sorted()[$0.count / 2] }
        return .members(
            ("by", .string(isByHost ? "host" : "region")), ("places", .array(places.map(JSONValue.string))), ("p50", medians),
            ("p99", rows { $0.map(\.percentile99).max() }))
    }
}
