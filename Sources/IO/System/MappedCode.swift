import Glibc

/// The pages of the executable and its libraries that this process has mapped.
package enum MappedCode {
    /// Unmaps them. Most of what a start has touched never runs again, and is then the first that the system takes when memory is short;
    /// the rest comes back from its cache.
    package static func letGo() {
        for range in unchanged(in: (try? Files.text("/proc/self/smaps")) ?? "") {
            madvise(UnsafeMutableRawPointer(bitPattern: range.lowerBound), range.count, MADV_DONTNEED)
        }
    }

    /// The mappings of code that their files can bring back: not what an unpacker has made, nor where a debugger has written.
    static func unchanged(in smaps: String) -> [Range<UInt>] {
        var ranges: [Range<UInt>] = []
        var code: Range<UInt>?
        for line in smaps.utf8.split(separator: UInt8(ascii: "\n")) {
            let isCount = line.starts(with: "Anonymous:".utf8)
            // Names of figures begin with a capital, addresses do not.
            guard isCount || !(UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(line[line.startIndex]) else { continue }
            let words = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
            if isCount {
                if let code, words.count > 1, words[1] == "0" { ranges.append(code) }
                continue
            }
            // 55576e16f000-55576fbca000 r-xp 00000000 fe:00 131 /usr/bin/patina
            code = nil
            guard words.count > 5, words[1] == "r-xp", words[4] != "0" else { continue }
            let ends = words[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
            if ends.count == 2, ends[0] < ends[1] { code = ends[0]..<ends[1] }
        }
        return ranges
    }
}
