import PatinaAccess
import PatinaIO

/// The settings of `[gossip.compression]`.
package struct CompressionSettings: Hashable, Sendable {
    /// Whether this node compresses what it sends. It always accepts compressed data.
    package var isEnabled = false
    /// The zstd level, 1 to 22. It is capped at `CompressionLimits.level`.
    package var level = 5
    /// The directory of dictionaries, and the name of the one to compress with.
    package var directory: String?
    package var file: String?

    package init() {}
}

/// The dictionaries that an operator supplied in `dict_dir`.
struct DictionaryFiles: Sendable {
    var chosen: [UInt8]?
    var others: [[UInt8]] = []

    var count: Int { others.count + (chosen == nil ? 0 : 1) }
}

extension DictionaryFiles {
    /// Loads the files. A node works without them, so each problem is passed to `warn` and none is fatal.
    init(_ settings: CompressionSettings, warn: (String) -> Void) {
        if settings.directory == nil, settings.file != nil {
            warn("gossip.compression.dict_file is ignored because dict_dir is not set")
        }
        let (files, faults) = Self.read(settings)
        for fault in faults {
            switch fault {
            case .directory(let directory, let reason, _): warn("gossip.compression.dict_dir is ignored: \(directory): \(reason)")
            case .file(let file, let directory):
                warn(
                    "gossip.compression.dict_file is ignored: \(directory) has no readable zstd dictionary named \(file) of at "
                        + "most \(CompressionLimits.dictionaryBytes >> 10) KiB")
            }
        }
        self = files
    }

    /// Returns the usable dictionaries and the problems found. Blocks.
    static func read(_ settings: CompressionSettings) -> (files: DictionaryFiles, faults: [DictionaryError]) {
        var (files, faults) = (DictionaryFiles(), [DictionaryError]())
        guard let directory = settings.directory else { return (files, faults) }
        var names: [String] = []
        do throws(SystemError) { names = try Files.list(directory).sorted() } catch {
            faults.append(.directory(directory, reason: error.reason, code: error.code))
        }
        for name in names where name == settings.file || files.others.count < CompressionLimits.givenDictionaries - 1 {
            guard let bytes = try? Files.read("\(directory)/\(name)", limit: CompressionLimits.dictionaryBytes),
                CompressionDictionary(bytes) != nil
            else { continue }
            if name == settings.file { files.chosen = bytes } else { files.others.append(bytes) }
        }
        if let file = settings.file, files.chosen == nil { faults.append(.file(file, directory: directory)) }
        return (files, faults)
    }
}
