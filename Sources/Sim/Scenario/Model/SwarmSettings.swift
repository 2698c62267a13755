import PatinaProtocol

/// The `[swarm]` section: the parameters that a swarm randomises for each seed. A plain run ignores it.
public struct SwarmSettings: Hashable, Sendable {
    public var vary: [Variation] = []
    /// Random faults in addition to the `[[fault]]` sections, if any.
    public var faults: Faults?
    /// Randomly enabled chaos points, if any.
    public var chaos: Chaos?
    /// The names of the features of which each seed enables some, or `*` for all.
    package var features: [String] = []

    public init() {}

    /// A path in the syntax of `--set`, and the range of its random value.
    public struct Variation: Hashable, Sendable {
        public var path: String
        public var range: Range

        public enum Range: Hashable, Sendable {
            /// Between two quantities of the form that the key has, both included: `0%..30%`, `1ms..1s`, `1..5`.
            case between(String, String)
            /// The scenario's value times a factor between the two, in thousandths: `x0.1..x10`.
            case scaled(Int, Int)
            /// Any valid value near the scenario's own. It is written as a path without a range.
            case any
        }

        public init(path: String, range: Range) {
            self.path = path
            self.range = range
        }

        /// Parses `path range`, or returns nil.
        public init?(_ text: String) {
            let words = text.split(separator: " ", omittingEmptySubsequences: true).map(String.init)
            guard (1...2).contains(words.count), let path = words.first else { return nil }
            guard path.split(separator: ".", omittingEmptySubsequences: false).allSatisfy({ !$0.isEmpty }) else { return nil }
            self.path = path
            guard words.count == 2 else {
                range = .any
                return
            }
            guard let dots = words[1].firstRange(of: "..") else { return nil }
            let (low, high) = (String(words[1][..<dots.lowerBound]), String(words[1][dots.upperBound...]))
            guard !low.isEmpty, !high.isEmpty else { return nil }
            if low.hasPrefix("x"), high.hasPrefix("x") {
                guard let low = Quantity.decimal(String(low.dropFirst()), times: 1_000),
                    let high = Quantity.decimal(String(high.dropFirst()), times: 1_000), low <= high, high <= 1_000_000
                else { return nil }
                range = .scaled(Int(low), Int(high))
            } else {
                range = .between(low, high)
            }
        }

        /// The form that is read.
        public var text: String {
            switch range {
            case .between(let low, let high): "\(path) \(low)..\(high)"
            case .scaled(let low, let high): "\(path) x\(Self.decimal(low))..x\(Self.decimal(high))"
            case .any: path
            }
        }

        private static func decimal(_ thousandths: Int) -> String {
            var fraction = String(1_000 + thousandths % 1_000).dropFirst()
            while fraction.hasSuffix("0") { fraction.removeLast() }
            return fraction.isEmpty ? "\(thousandths / 1_000)" : "\(thousandths / 1_000).\(fraction)"
        }
    }

    /// In millionths: the fraction of fault kinds enabled in a run, and the probability per second that an enabled kind fires.
    public struct Faults: Hashable, Sendable {
        public var kinds: UInt32
        public var strike: UInt32

        public init(kinds: UInt32, strike: UInt32) {
            self.kinds = kinds
            self.strike = strike
        }
    }

    /// In millionths: the fraction of chaos points enabled in a run, and the probability that an enabled point fires when it is reached.
    public struct Chaos: Hashable, Sendable {
        public var sites: UInt32
        public var fire: UInt32

        public init(sites: UInt32, fire: UInt32) {
            self.sites = sites
            self.fire = fire
        }
    }
}

/// A `[[node.where]]` section: settings that override `[node]` for some nodes.
public struct NodeOverride: Hashable, Sendable {
    /// Evaluated once, before the run.
    public var select: Selector
    public var settings: [Setting]

    /// A key of `[node]` with its value as TOML.
    public struct Setting: Hashable, Sendable {
        public var key: String
        public var value: String
    }

    /// Applies the overrides to a node's settings.
    package func apply(to node: inout NodeSettings) {
        for setting in settings {
            guard let key = NodeKey.all.first(where: { $0.name == setting.key }),
                case .table(let entries)? = try? DocumentValue.parse("value = \(setting.value)", file: ""), let entry = entries.first,
                key.set(entry.value, &node)
            else { preconditionFailure("the scenario reader has validated the setting \(setting.key)") }
        }
    }
}
