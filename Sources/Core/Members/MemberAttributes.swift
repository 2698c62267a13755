/// What a member says about itself beside its address: its host's name, its region, and whatever later builds add.
///
/// Fields by number, kept as the bytes that they travel as. Whoever does not know a number passes the field on as it came, so a new one
/// needs no new wire version: see `docs/reference/wire-format.md`. No fields at all means that nothing is known.
public struct MemberAttributes: Hashable, Sendable {
    /// Bytes that all fields of a member may have together. A part of the wire format: what is longer is ignored by everybody.
    public static let byteLimit = 256
    /// Bytes that one text may have when `init(host:region:)` takes it.
    public static let textLimit = 64

    /// The number of a field.
    public struct Key: RawRepresentable, Hashable, Sendable {
        public let rawValue: UInt64
        public init(rawValue: UInt64) { self.rawValue = rawValue }

        /// The name of the host, in UTF-8.
        public static let host = Key(rawValue: 1)
        /// The region in which the host is, in UTF-8.
        public static let region = Key(rawValue: 2)
        /// `MemberFeatures`, least significant byte first, without zeros at the end.
        public static let features = Key(rawValue: 3)
        /// `MemberLife`: four varints, and two for each home.
        public static let life = Key(rawValue: 4)
        /// `FormerIdentity`: an actor and two varints.
        public static let former = Key(rawValue: 5)
        /// The hash of the region that a member has found to be its own, where nobody named one: a `u64`.
        package static let foundRegion = Key(rawValue: 6)
    }

    /// For each field, in ascending order of their numbers: a varint number, a varint length, the content.
    public private(set) var bytes: [UInt8] = []

    /// No fields.
    public init() {}

    /// Texts are cut behind the last whole character within `textLimit` bytes; nil and empty ones are left out.
    public init(host: String? = nil, region: String? = nil, features: MemberFeatures = []) {
        var writer = ByteWriter()
        for (key, text) in [(Key.host, host), (Key.region, region)] {
            var text = text ?? ""
            while text.utf8.count > Self.textLimit { text.removeLast() }
            if !text.isEmpty { Self.write(key, Array(text.utf8), to: &writer) }
        }
        if !features.isEmpty { Self.write(.features, features.bytes, to: &writer) }
        bytes = writer.bytes
    }

    /// - Throws: when the bytes are no fields in ascending order, or more than `byteLimit`.
    public init(bytes: ArraySlice<UInt8>) throws(MalformedInput) {
        guard bytes.count <= Self.byteLimit else { throw MalformedInput("attributes of \(bytes.count) bytes: over \(Self.byteLimit)") }
        var reader = ByteReader(bytes)
        var last: UInt64?
        while !reader.isAtEnd {
            let number = try reader.readVarint()
            if let last, number <= last { throw MalformedInput("attribute \(number) stands behind \(last)") }
            last = number
            _ = try reader.readBytes()
        }
        self.bytes = Array(bytes)
    }

    @inlinable
    public var isEmpty: Bool { bytes.isEmpty }

    /// Whether these are the bytes that somebody tells. Eight at a time: every list tells those of every member.
    package func isSame(as told: ArraySlice<UInt8>) -> Bool {
        guard bytes.count == told.count else { return false }
        return bytes.withUnsafeBytes { known in
            told.withUnsafeBytes { told in
                var position = 0
                while position + 8 <= known.count {
                    let words = (
                        known.loadUnaligned(fromByteOffset: position, as: UInt64.self),
                        told.loadUnaligned(fromByteOffset: position, as: UInt64.self)
                    )
                    guard words.0 == words.1 else { return false }
                    position += 8
                }
                while position < known.count {
                    guard known[position] == told[position] else { return false }
                    position += 1
                }
                return true
            }
        }
    }

    /// The content of a field, known to this build or not; nil when the member does not say it.
    public subscript(key: Key) -> ArraySlice<UInt8>? {
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            // They were read before.
            guard let number = try? reader.readVarint(), let content = try? reader.readBytes() else { return nil }
            if number == key.rawValue { return content }
        }
        return nil
    }

    /// The name of the member's host; nil when it does not say, or says no text.
    public var host: String? { text(.host) }

    /// The member's region; nil when it does not say, or says no text.
    public var region: String? { text(.region) }

    /// What the member's build can do beyond what every build can.
    public var features: MemberFeatures { self[.features].map(MemberFeatures.init(bytes:)) ?? [] }

    /// What tells the member's process from one that runs on a copy of its database; nil when it does not say.
    public var life: MemberLife? {
        guard let content = self[.life] else { return nil }
        var reader = ByteReader(content)
        guard let startedAt = try? reader.readVarint(), let floor = try? reader.readVarint(), let homeFloor = try? reader.readVarint()
        else { return nil }
        let head = try? reader.readVarint()
        var homes: [MemberLife.Home] = []
        while homes.count < MemberLife.homeLimit, let name = try? reader.readVarint(), let floor = try? reader.readVarint() {
            homes.append(MemberLife.Home(name: name, floor: floor))
        }
        return MemberLife(startedAt: startedAt, floor: floor, homeFloor: homeFloor, head: head, homes: homes)
    }

    /// Whose copy the member's database was; nil when it was none, or the member does not say.
    public var former: FormerIdentity? {
        guard let content = self[.former] else { return nil }
        var reader = ByteReader(content)
        guard let actor = try? reader.readActor(), let floor = try? reader.readVarint(), let startedAt = try? reader.readVarint() else {
            return nil
        }
        return FormerIdentity(actor: actor, floor: floor, startedAt: startedAt)
    }

    /// The same with a life, and with what was before it, behind all fields that this build knows.
    public func with(_ life: MemberLife, former: FormerIdentity? = nil) -> MemberAttributes {
        var content = ByteWriter()
        let homes = life.homes.suffix(MemberLife.homeLimit).flatMap { [$0.name, $0.floor] }
        for number in [life.startedAt, life.floor, life.homeFloor, life.head] + homes { content.writeVarint(number) }
        var writer = ByteWriter()
        Self.write(.life, content.bytes, to: &writer)
        if let former {
            content = ByteWriter()
            content.write(former.actor)
            content.writeVarint(former.floor)
            content.writeVarint(former.startedAt)
            Self.write(.former, content.bytes, to: &writer)
        }
        return (try? MemberAttributes(bytes: bytes[...] + writer.bytes)) ?? self
    }

    /// The same with these features besides those that it has; as it is when that would exceed `byteLimit`.
    package func with(features more: MemberFeatures) -> MemberAttributes {
        features.isSuperset(of: more) ? self : with(.features, features.union(more).bytes)
    }

    /// The same with another content in one field; as it is when that would exceed `byteLimit`.
    package func with(_ key: Key, _ content: [UInt8]) -> MemberAttributes {
        var fields = [(number: key.rawValue, content: content[...])]
        var reader = ByteReader(bytes)
        while !reader.isAtEnd, let number = try? reader.readVarint(), let content = try? reader.readBytes() {
            if number != key.rawValue { fields.append((number, content)) }
        }
        var writer = ByteWriter()
        for field in fields.sorted(by: { $0.number < $1.number }) {
            Self.write(Key(rawValue: field.number), Array(field.content), to: &writer)
        }
        return (try? MemberAttributes(bytes: writer.bytes[...])) ?? self
    }

    private func text(_ key: Key) -> String? { self[key].flatMap { String(validating: $0, as: UTF8.self) } }

    private static func write(_ key: Key, _ content: [UInt8], to writer: inout ByteWriter) {
        writer.writeVarint(key.rawValue)
        writer.writeBytes(content)
    }
}

/// An identity that a database had as a copy of another one, and has given up. Whoever kept it learns by this that there was a copy, also
/// when the two have hardly met.
public struct FormerIdentity: Hashable, Sendable {
    public var actor: ActorID
    /// Versions above this one were written by both.
    public var floor: UInt64
    /// When the process was started that gave the identity up, in milliseconds since 1970. Tells this copy from others.
    public var startedAt: UInt64

    public init(actor: ActorID, floor: UInt64, startedAt: UInt64) {
        self.actor = actor
        self.floor = floor
        self.startedAt = startedAt
    }
}
