/// The layout of files with certificates and private keys. Their readers and their writer share it.
///
/// A certificate and its key in two files cannot be replaced in one step. So the key file holds both the old and the new key while the
/// certificate is replaced, and readers use the key that matches the certificate.
package enum KeyFile {
    /// A PEM block, or the text between two blocks.
    package struct Part: Hashable, Sendable {
        /// Nil for text.
        package let label: String?
        package let bytes: [UInt8]

        package var isKey: Bool { label?.hasSuffix("PRIVATE KEY") == true }
        package var isCertificate: Bool { label == "CERTIFICATE" || label == "X509 CERTIFICATE" }
    }

    /// The name of a file decides its encoding. Every other file is PEM.
    package static func isDER(_ path: String) -> Bool { path.utf8.suffix(4).elementsEqual(".der".utf8) }

    /// The parts of a PEM file in their order. Each ends with a line break.
    package static func parts(of content: [UInt8]) -> [Part] {
        var parts: [Part] = []
        func add(_ label: String?, _ bytes: ArraySlice<UInt8>) {
            guard !bytes.allSatisfy(" \t\r\n".utf8.contains) else { return }
            parts.append(Part(label: label, bytes: Array(bytes) + (bytes.last == 0x0A ? [] : [0x0A])))
        }
        var rest = content[...]
        while let begin = rest.firstRange(of: "-----BEGIN ".utf8), let close = rest[begin.upperBound...].firstRange(of: "-----".utf8) {
            let label = String(decoding: rest[begin.upperBound..<close.lowerBound], as: UTF8.self)
            guard let end = rest[close.upperBound...].firstRange(of: "-----END \(label)-----".utf8) else { break }
            add(nil, rest[..<begin.lowerBound])
            add(label, rest[begin.lowerBound..<end.upperBound])
            rest = rest[end.upperBound...].drop(while: "\r\n".utf8.contains)
        }
        add(nil, rest)
        return parts
    }

    /// Each private key of a file, encoded as a file with that key alone would be.
    package static func keys(in content: [UInt8], isDER: Bool) -> [[UInt8]] {
        guard isDER else { return parts(of: content).filter(\.isKey).map(\.bytes) }
        var keys: [[UInt8]] = []
        var rest = content[...]
        while let length = sequenceLength(at: rest) {
            keys.append(Array(rest.prefix(length)))
            rest = rest.dropFirst(length)
        }
        return keys
    }

    /// The first key that `matches`, if a file has several. Otherwise the whole content, so that its parser reports what is wrong.
    package static func key(in content: [UInt8], isDER: Bool, where matches: ([UInt8]) -> Bool) -> [UInt8] {
        let keys = keys(in: content, isDER: isDER)
        return keys.count > 1 ? keys.first(where: matches) ?? content : content
    }

    /// The length of a complete ASN.1 SEQUENCE with its header (X.690, 8.1.3).
    private static func sequenceLength(at bytes: ArraySlice<UInt8>) -> Int? {
        guard bytes.first == 0x30, let first = bytes.dropFirst().first.map(Int.init) else { return nil }
        let digits = first < 0x80 ? 0 : first - 0x80
        guard digits <= 3 else { return nil }
        let length = 2 + digits + (digits == 0 ? first : bytes.dropFirst(2).prefix(digits).reduce(0) { $0 << 8 | Int($1) })
        return length <= bytes.count ? length : nil
    }
}
