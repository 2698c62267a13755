import PatinaProtocol

/// The `[topology]` section: the number of nodes, their regions, and how they join the cluster.
public struct Topology: Hashable, Sendable {
    public var nodes: Int
    /// Empty: all nodes are in one place.
    public var regions: [Region] = []
    public var place = Place.weighted
    public var join = Join()
    /// The number of nodes that use SQLite. The others are light nodes, which store only sets of versions. Nil means that all use SQLite.
    package var realStores: Int?

    /// How nodes are assigned to regions. The nodes of a region have consecutive numbers.
    public enum Place: String, Hashable, Sendable, CaseIterable {
        /// By the regions' weights.
        case weighted
        /// The same number to each.
        case even
    }

    public init(nodes: Int) { self.nodes = nodes }

    public struct Region: Hashable, Sendable {
        public var name: String
        /// Thousandths of degrees, north and east positive.
        public var latitude: Int
        public var longitude: Int
        /// The region's share of the nodes, relative to the weights of the other regions.
        public var weight: Int

        public init(name: String, latitude: Int, longitude: Int, weight: Int) {
            self.name = name
            self.latitude = latitude
            self.longitude = longitude
            self.weight = weight
        }
    }

    /// How nodes find the cluster.
    public struct Join: Hashable, Sendable {
        public var via = Via.random(3)
        /// The nodes start one after the other, evenly spread over this time.
        public var over: Duration = .seconds(1)
        /// If true, all nodes start at once with complete membership lists, and `via` applies only to restarts.
        package var isFormed = false

        public enum Via: Hashable, Sendable {
            /// Every node bootstraps from node 0.
            case first
            /// Every node bootstraps from this many random nodes.
            case random(Int)
        }
    }

    /// The bootstrap nodes of a node.
    package func contacts(of index: Int, using random: inout Random) -> [Int] {
        switch join.via {
        case .first: return index == 0 ? [] : [0]
        case .random(let wanted):
            var others: [Int] = []
            guard nodes - 1 > wanted else { return (0..<nodes).filter { $0 != index } }
            while others.count < wanted {
                let other = random.below(nodes)
                if other != index, !others.contains(other) { others.append(other) }
            }
            return others
        }
    }

    /// The number of nodes in each region, by the largest remainder method. Ties go to the earlier region.
    var populations: [Int] {
        let weights = regions.map { place == .weighted ? $0.weight : 1 }
        let total = weights.reduce(0, +)
        var counts = weights.map { nodes * $0 / total }
        let owed = regions.indices.sorted {
            let (left, right) = (nodes * weights[$0] % total, nodes * weights[$1] % total)
            return left != right ? left > right : $0 < $1
        }
        for index in owed.prefix(nodes - counts.reduce(0, +)) { counts[index] += 1 }
        return counts
    }

    /// The index of each node's region; regions are filled in order. Empty when there are no regions.
    package var placement: [Int] {
        var result: [Int] = []
        guard !regions.isEmpty else { return result }
        for (index, count) in populations.enumerated() { result += Array(repeating: index, count: count) }
        return result
    }

    package func region(of node: Int) -> Region? {
        guard !regions.isEmpty else { return nil }
        var first = 0
        for (index, count) in populations.enumerated() {
            first += count
            if node < first { return regions[index] }
        }
        return nil
    }
}

/// Computes distances between regions, for the latency model `geo`.
///
/// It uses only the basic operations and the square root, which IEEE 754 defines exactly, so every machine gets the same result.
package enum Geography {
    /// The mean radius of the earth in kilometres.
    private static let radius = 6_371.0

    /// The great-circle distance in whole kilometres (haversine formula). Coordinates in thousandths of degrees.
    package static func kilometres(from: Topology.Region, to: Topology.Region) -> Int {
        let latitudes = (radians(from.latitude), radians(to.latitude))
        let halfLatitude = sine((latitudes.1 - latitudes.0) / 2)
        let halfLongitude = sine(radians(to.longitude - from.longitude) / 2)
        let cosines = sine(latitudes.0 + .pi / 2) * sine(latitudes.1 + .pi / 2)
        let haversine = min(1, max(0, halfLatitude * halfLatitude + cosines * halfLongitude * halfLongitude))
        // The arc sine by bisection: 50 halvings leave less than a millimetre.
        let target = haversine.squareRoot()
        var (low, high) = (0.0, Double.pi / 2)
        for _ in 0..<50 {
            let middle = (low + high) / 2
            if sine(middle) < target { low = middle } else { high = middle }
        }
        return Int((2 * radius * low).rounded())
    }

    private static func radians(_ thousandths: Int) -> Double { Double(thousandths) / 1_000 * .pi / 180 }

    /// The Taylor series of the sine, for angles within a full circle; the error is far below a metre on the globe.
    private static func sine(_ angle: Double) -> Double {
        var angle = angle
        while angle > .pi { angle -= 2 * .pi }
        while angle < -.pi { angle += 2 * .pi }
        var term = angle
        var sum = angle
        for index in 1..<16 {
            let divisor = 2 * index * (2 * index + 1)
            term *= -angle * angle / Double(divisor)
            sum += term
        }
        return sum
    }
}
