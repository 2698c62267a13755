import PatinaAccess
import PatinaIO

/// `[gossip.compression]`
package struct CompressionSettings: Hashable, Sendable {
    /// Whether this node compresses what it sends. It reads what others compress in any case.
    package var isEnabled = false
    /// Of zstd, 1 to 22; see `CompressionLimits.level`.
    package var level = 5
    /// Where dictionaries are, and the name of the one there to write with.
    package var directory: String?
    package var file: String?

    package init() {}
}

/// The dictionaries that an operator has put into a directory.
struct DictionaryFiles: Sendable {
    var chosen: [UInt8]?
    var others: [[UInt8]] = []

    var count: Int { others.count + (chosen == nil ? 0 : 1) }
}

extension DictionaryFiles {
    /// Reads them. A node does well without any, so what is wrong is told to `warn`, a sentence each, and ends nothing.
    init(_ settings: CompressionSettings, warn: (String) -> Void) {
        if settings.directory == nil, settings.file != nil {
            warn("gossip.compression.dict_file is not used: there is no dict_dir to find it in")
        }
        let (files, faults) = Self.read(settings)
        for fault in faults {
            switch fault {
            case .directory(let directory, let reason, _): warn("gossip.compression.dict_dir is not used: \(directory): \(reason)")
            case .file(let file, let directory):
                warn(
                    "gossip.compression.dict_file is not used: \(directory) has no dictionary of zstd named \(file) that can be read "
                        + "and has at most \(CompressionLimits.dictionaryBytes >> 10) KiB")
            }
        }
        self = files
    }

    /// Those that can be read, and what is wrong. Blocks.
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
