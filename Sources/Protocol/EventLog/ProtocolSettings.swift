/// The tunable settings and limits of a node's state machines, without the node's identity. An experiment changes these.
public struct ProtocolSettings: Hashable, Sendable {
    public var membership = MembershipConfiguration()
    public var broadcast = BroadcastConfiguration()
    public var sync = SyncConfiguration()
    public var limits = Limits()

    /// Creates the default settings.
    public init() {}

    /// The encoding for passing the settings to another process of the same build. It is the one used in the header of an event log.
    public var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(EventLog.format)
        writer.write(self)
        return writer.bytes
    }

    /// - Throws: if the bytes are malformed or have another format version.
    public init(bytes: [UInt8]) throws(MalformedInput) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == EventLog.format else {
            throw MalformedInput("the protocol settings are not in format \(EventLog.format)")
        }
        self = try reader.readProtocolSettings()
        guard reader.isAtEnd else { throw MalformedInput("the protocol settings have trailing bytes") }
    }
}

extension NodeConfiguration {
    /// The tunable part of the configuration.
    var settings: ProtocolSettings {
        var settings = ProtocolSettings()
        settings.membership = membership
        settings.broadcast = broadcast
        settings.sync = sync
        settings.limits = limits
        return settings
    }
}
