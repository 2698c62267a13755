import PatinaRuntime

/// The configuration keys of peer compression.
extension Settings {
    static let compression: [Setting] = [
        Setting(
            "gossip.compression.enabled", "false",
            "if `true`, this node compresses outgoing rows with zstd. It always accepts compressed rows"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let isEnabled = try reader.boolean(key) { new.gossip.compression.isEnabled = isEnabled }
        },
        Setting(
            "gossip.compression.level", "5", "1 to 22; higher levels compress better and take longer. Levels above 9 are treated as 9"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let level = try reader.integer(key, in: 1...22) { new.gossip.compression.level = Int(level) }
        },
        Setting(
            "gossip.compression.dict_dir", "\"/etc/patina/dictionaries\"", fallback: "none",
            "a directory of zstd dictionaries, which peers then do not have to send. "
                + "It is read at startup and by `patina debug reload-dicts`"
        ) { (reader, key, new) throws(ConfigurationError) in new.gossip.compression.directory = try reader.string(key) },
        Setting(
            "gossip.compression.dict_file", "\"services.dict\"", fallback: "the dictionary that the cluster trains",
            "the dictionary in `dict_dir` that this node compresses with"
        ) { (reader, key, new) throws(ConfigurationError) in new.gossip.compression.file = try reader.string(key) },
    ]
}
