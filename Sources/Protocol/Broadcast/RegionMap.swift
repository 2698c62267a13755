/// The members as the regional trees see them: all of this node's own region, and of every region a few that take chunks there.
///
/// Those few, its gateways, are the same for whatever this node sends, so that the connections to them stand. They are those whose hash
/// together with the node's own is least: every node has others, and a change of the members rarely changes them.
struct RegionMap: Sendable {
    typealias Place = MemberTable.Place

    struct Region: Sendable {
        /// `MemberTraits.region`.
        let name: UInt64
        fileprivate var first = Ranking()
        fileprivate var second = Ranking()

        /// The gateway for a tree, then who stands in for it. The node itself is not among them.
        func gateway(_ rank: Int, in tree: ChunkRoute.Tree) -> Place? {
            let ranking = (tree == .first) == (rank % 2 == 0) ? first : second
            return rank < 2 ? ranking.best?.place : ranking.next?.place
        }

        static let ranks = 0..<4
    }

    /// The best two of the members that are inner nodes of one tree.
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

    /// Those that have other members than this node, ascending by name. Members that say none are a region like any other, named 0.
    private(set) var regions: [Region] = []
    /// The members of this node's region, itself included, ascending by actor.
    private(set) var local: [Place] = []
    /// Where this node stands in `local`.
    private(set) var ownIndex = 0
    /// Members that are not known to follow routes, and are in no region of this map.
    private(set) var strangers = 0

    init() {}

    /// Costs a look at every present member.
    init(_ context: NodeContext, own actor: ActorID, in home: UInt64) {
        let members = context.members
        var isLocal = [Bool](repeating: false, count: members.places.count)
        // In the order of their places, which is that of the memory. Most have the attributes of a member before them.
        var known = [Int](repeating: 0, count: context.traits.count)
        for place in members.places where place != MemberTable.own && members[place].state.isPresent {
            let (other, attributes) = (members[place].record.actor, Int(members[place].attributes))
            let traits = context.traits[attributes]
            guard traits.features.contains(.routes) else {
                strangers += 1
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

    /// Those of `local` whose actors lie in a span.
    func indices(in span: ChunkRoute.Span, of members: MemberTable) -> Range<Int> {
        func index(of actor: ActorID) -> Int { actor.position(among: local.count) { members[local[$0]].record.actor } }
        let start = index(of: span.start)
        let end = span.end.map(index) ?? local.count
        return start..<max(start, end)
    }
}
