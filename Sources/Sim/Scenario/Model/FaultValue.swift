import PatinaProtocol
import PatinaTOML

/// The parsed value of a kind-specific key of a fault.
public enum FaultValue: Hashable, Sendable {
    case selector(Selector)
    case sides([[Selector]])
    case word(String)
    case share(UInt32)
    case duration(Duration)
    case durations(ClosedRange<Duration>)
    case count(Int)
    case bytes(Int)
    case bandwidth(UInt64)
    case partsPerMillion(Int)
    case statements([String])

    /// The value as TOML.
    package var text: String {
        switch self {
        case .selector(let selector): TOMLText.quote(selector.text)
        case .sides(let sides):
            "[" + sides.map { side in "[\(side.map { TOMLText.quote($0.text) }.joined(separator: ", "))]" }.joined(separator: ", ")
                + "]"
        case .word(let word): TOMLText.quote(word)
        case .share(let share): TOMLText.quote(Quantity.print(share: share))
        case .duration(let duration): TOMLText.quote(Quantity.print(duration))
        case .durations(let range): TOMLText.quote(Quantity.print(range))
        case .count(let count): "\(count)"
        case .bytes(let bytes): TOMLText.quote(Quantity.print(bytes: bytes))
        case .bandwidth(let bandwidth): TOMLText.quote(Quantity.print(bandwidth: bandwidth))
        case .statements(let texts): "[" + texts.map(TOMLText.quote).joined(separator: ", ") + "]"
        case .partsPerMillion(let parts): TOMLText.quote("\(parts)ppm")
        }
    }
}

/// The values of a fault's kind-specific keys, in the order in which its kind declares them.
public struct FaultValues: Hashable, Sendable {
    public struct Entry: Hashable, Sendable {
        public var key: String
        public var value: FaultValue

        public init(key: String, value: FaultValue) {
            self.key = key
            self.value = value
        }
    }

    public var entries: [Entry]

    public init(_ entries: [Entry]) { self.entries = entries }

    public subscript(key: String) -> FaultValue? {
        get { entries.first { $0.key == key }?.value }
        set {
            guard let newValue, let index = entries.firstIndex(where: { $0.key == key }) else { return }
            entries[index].value = newValue
        }
    }
}
