import PatinaCore

extension Value {
    /// An SQL literal with the value's type and bytes. Unlike `literal`, it spells out a text if that is possible.
    package var readableLiteral: String {
        guard case .text(let bytes) = self, !bytes.contains(0), case let text = String(decoding: bytes, as: UTF8.self),
            text.utf8.elementsEqual(bytes)
        else { return literal }
        return quotedText(text)
    }
}
