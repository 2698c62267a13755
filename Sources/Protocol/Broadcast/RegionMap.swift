/// The members as the regional broadcast trees see them: all members of this node's region, and for each region a few gateways, which relay
/// chunks to it.
///
/// This node uses the same gateways for everything that it sends, so the connections to them stay open. They are chosen by rendezvous
/// hashing with this node's ID, so each node has different gateways and a membership change rarely replaces them.
struct RegionMap: Sendable {
    typealias Place = MemberTable.Place

    struct Region: Sendable {
        /// `MemberTraits.region`.
        let name: UInt64
        fileprivate var first = Ranking()
        fileprivate var second = Ranking()

        /// The gateway for a tree at rank 0, and its substitutes at higher ranks. This node is never among them.
        func gateway(_ rank: Int, in tree: ChunkRoute.Tree) -> Place? {
            let ranking = (tree == .first) == (rank % 2 == 0) ? first : second
            return rank < 2 ? ranking.best?.place : ranking.next?.place
        }

        /// The gateway for a tree, followed by its substitutes.
        func gateways(in tree: ChunkRoute.Tree) -> [Place] { Self.ranks.compactMap { gateway($0, in: tree) } }

        /// The rank of the substitute that relays in the same tree.
        static let sameTreeRank = 2
        static let ranks = 0..<4
    }

    /// The two best-scoring members among the inner nodes of one tree.
    fileprivate struct Ranking: Sendable {
        var best: (score: UInt64, place: Place)?
        var next: (score: UInt64, place: Place)?

        mutating func offer(_ place: Place, score: UInt64) {
            if best.map({ score < $0.score }) ?? true {
                (best, next) = ((score, place), best)
            } else if next.map({ score < $0.score }) ?? true {
                next = (score, place)
            }
        }
    }

    /// The regions that have a member other than this node, in ascending order of name. Members without a region form the region 0.
    private(set) var regions: [Region] = []
    /// The members of this node's region, itself included, ascending by actor.
    private(set) var local: [Place] = []
    /// This node's index in `local`.
    private(set) var ownIndex = 0
    /// The number of members that are not known to support routes. They are in no region of this map.
    private(set) var legacyMembers = 0

    init() {}

    /// Builds the map, in time proportional to the number of members.
    init(_ context: NodeContext, own actor: ActorID, in home: UInt64) {
        let members = context.members
        var isLocal = [Bool](repeating: false, count: members.places.count)
        // Iterate in place order, which is memory order. `known` caches the region of each attributes index, because most members share
        // their attributes.
        var known = [Int](repeating: 0, count: context.traits.count)
        for place in members.places where place != MemberTable.own && members[place].state.isPresent {
            let (other, attributes) = (members[place].record.actor, Int(members[place].attributes))
            let traits = context.traits[attributes]
            guard traits.features.contains(.routes) else {
                legacyMembers += 1
                continue
            }
            isLocal[Int(place)] = traits.region == home
            var index = known[attributes]
            if index >= regions.count || regions[index].name != traits.region {
                index = regions.partitioningIndex { $0.name >= traits.region }
                if index == regions.count || regions[index].name != traits.region { regions.insert(Region(name: traits.region), at: index) }
                known[attributes] = index
            }
            let score = mixed(mixed(other.high ^ actor.low) ^ other.low)
            switch ChunkRoute.Tree(of: other) {
            case .first: regions[index].first.offer(place, score: score)
            case .second: regions[index].second.offer(place, score: score)
            }
        }
        for position in members.indices {
            let place = members.place(at: position)
            if place == MemberTable.own { ownIndex = local.count }
            if place == MemberTable.own || isLocal[Int(place)] { local.append(place) }
        }
    }

    func region(_ name: UInt64) -> Region? {
        let index = regions.partitioningIndex { $0.name >= name }
        return index < regions.count && regions[index].name == name ? regions[index] : nil
    }

    /// The indices in `local` of the members in a span.
    func indices(in span: ChunkRoute.Span, of members: MemberTable) -> Range<Int> {
        func index(of actor: ActorID) -> Int { actor.position(among: local.count) { members[local[$0]].record.actor } }
        let start = index(of: span.start)
        let end = span.end.map(index) ?? local.count
        return start..<max(start, end)
    }
}
