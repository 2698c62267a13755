import PatinaProtocol

/// Writes to `consul_services` and `consul_checks` as they travel, one row a transaction: in turn a service is registered, a check is, and
/// a check changes. The hosts, 32 kinds of services and their ports are drawn; the texts are those of the agent's own checks.
struct DiscoveryRows {
    private struct Host {
        let actor: ActorID
        let name: String
        let region: String
        let address: String
        var version: UInt64
    }

    private static let regions = ["ams", "fra", "lhr", "iad", "sjc", "syd", "nrt", "gru"]
    private static let names = ["billing", "search", "accounts", "media", "orders", "mail", "chat", "edge"].flatMap { team in
        ["api", "web", "worker", "cache"].map { "\(team)-\($0)" }
    }

    private var random = Random(seed: 36)
    private var hosts: [Host] = []
    private var nanoseconds: Int64 = 1_790_000_000_000_000_000
    private var count = 0
    private let hasRandomIDs: Bool

    /// - Parameter hasRandomIDs: ids are as Nomad makes them, of 16 and 20 random bytes; otherwise of name and port.
    init(hosts count: Int, hasRandomIDs: Bool = false) {
        self.hasRandomIDs = hasRandomIDs
        for number in 0..<count {
            let region = Self.regions[random.below(Self.regions.count)]
            hosts.append(
                Host(
                    actor: .random(using: &random), name: "worker-\(region)-\(1_000 + number)", region: region,
                    address: "10.\(random.below(8)).\(number / 250).\(number % 250 + 1)", version: random.below(50_000 as UInt64)))
        }
    }

    /// Of all hosts, ascending.
    var actors: [ActorID] { hosts.map(\.actor).sorted() }

    /// A broadcast message of cluster 0 with the next row.
    mutating func message() -> [UInt8] {
        var writer = Envelope(cluster: 0, kind: .broadcast).writer()
        writer.write(1 as UInt8)
        writer.writeBytes([1] + chunk())
        return writer.bytes
    }

    /// The frames of an answer of sync with the next rows.
    mutating func answer(rows: Int) -> [UInt8] {
        var writer = ByteWriter()
        for _ in 0..<rows { writer.writeBytes([6] + chunk()) }
        return writer.bytes
    }

    private mutating func chunk() -> [UInt8] {
        let place = random.below(hosts.count)
        hosts[place].version += 1
        nanoseconds += Int64(random.below(200_000_000))
        let (table, id, values) = row(of: hosts[place])
        let version = count % 3 == 2 ? 2 + random.below(8 as UInt64) : 1
        count += 1
        let cells = values.enumerated().map { CellChange(column: $0, columnVersion: version, sequence: UInt64($0), value: $1.value) }
        let key = PackedKey.encode([.text(hosts[place].name), .text(id)])
        let changes = Changeset(
            tables: [.init(name: table, columns: values.map(\.key), keys: ["node", "id"])],
            rows: [RowChange(table: 0, key: key, causalLength: 1, sentinel: nil, cells: cells)])
        var writer = ByteWriter()
        writer.writeRecord { header in
            header.write(hosts[place].actor)
            for number in [hosts[place].version, 0, UInt64(cells.count - 1), 0] { header.writeVarint(number) }
            header.write(HybridTimestamp(unixNanoseconds: nanoseconds).ntp64)
        }
        writer.writeBytes(ChangesetCodec.encode(changes))
        return writer.bytes
    }

    private mutating func row(of host: Host) -> (table: String, id: String, values: KeyValuePairs<String, Value>) {
        let kind = random.below(Self.names.count)
        let (name, port, now) = (Self.names[kind], 20_000 + random.below(12_000), Value.integer(nanoseconds / 1_000_000))
        var (service, check) = ("\(name)-\(port)", "service:\(name)-\(port)")
        if hasRandomIDs {
            service = "_nomad-task-\(ActorID.random(using: &random))-group-\(name)-\(name)-http"
            check = "_nomad-check-\(ActorID.random(using: &random).hexadecimal)\(ActorID.random(using: &random).hexadecimal.suffix(8))"
        }
        let title = "HTTP GET http://\(host.address):\(port)/health"
        let passing = Value.text(#"\#(title): 200 OK Output: {"status":"ok"}"#)
        switch count % 3 {
        case 0:
            let meta = #"{"region":"\#(host.region)","version":"1.\#(kind % 7).\#(kind % 5)"}"#
            return (
                "consul_services", service,
                [
                    "name": .text(name), "tags": .text(#"["production","http","\#(host.region)"]"#), "meta": .text(meta),
                    "port": .integer(Int64(port)), "address": .text(host.address), "updated_at": now, "source": .text("patina"),
                ]
            )
        case 1:
            return (
                "consul_checks", check,
                [
                    "service_id": .text(service), "service_name": .text(name), "name": .text("Service '\(name)' check"),
                    "status": .text("passing"), "output": passing, "updated_at": now, "source": .text("patina"),
                ]
            )
        default:
            let isPassing = random.below(2) == 0
            let output = isPassing ? passing : .text("\(title): 503 Service Unavailable Output: ")
            return ("consul_checks", check, ["status": .text(isPassing ? "passing" : "critical"), "output": output, "updated_at": now])
        }
    }
}
