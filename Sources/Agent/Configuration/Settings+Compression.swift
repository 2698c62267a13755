import PatinaRuntime

extension Settings {
    static let compression: [Setting] = [
        Setting(
            "gossip.compression.enabled", "false",
            "`true`: this node compresses the rows that it sends with zstd. It reads those of others in any case"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let isEnabled = try reader.boolean(key) { new.gossip.compression.isEnabled = isEnabled }
        },
        Setting(
            "gossip.compression.level", "5", "1 to 22: higher ones take more time for fewer bytes. Those above 9 work as 9"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let level = try reader.integer(key, in: 1...22) { new.gossip.compression.level = Int(level) }
        },
        Setting(
            "gossip.compression.dict_dir", "\"/etc/patina/dictionaries\"", fallback: "none",
            "a directory with dictionaries of zstd, read at the start and by the admin command `ReloadDicts`: no peer has to send these"
        ) { (reader, key, new) throws(ConfigurationError) in new.gossip.compression.directory = try reader.string(key) },
        Setting(
            "gossip.compression.dict_file", "\"services.dict\"", fallback: "the one that the cluster trains",
            "the name of the dictionary in `dict_dir` that this node compresses with"
        ) { (reader, key, new) throws(ConfigurationError) in new.gossip.compression.file = try reader.string(key) },
    ]
}
