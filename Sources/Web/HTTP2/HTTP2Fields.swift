import CNghttp2

/// Converts response headers to libnghttp2's format. The common ones are constants, which it need not copy.
enum HTTP2Fields {
    /// The combined digits of the status and the content length.
    private static let digits = 24

    /// - Parameters:
    ///   - length: the body's length. Nil omits `content-length`.
    ///   - date: nil omits the `date` header.
    static func with(_ head: ResponseHead, length: Int?, date: DateHeader?, _ body: (UnsafeBufferPointer<nghttp2_nv>) -> Void) {
        var text: [UInt8] = []
        for field in head.fields {
            text.append(contentsOf: field.name.utf8)
            // As in HTTP/1.1, a control character would make the response invalid.
            for byte in field.value.utf8 { text.append(Octets.isValue(byte) ? byte : 0x20) }
        }
        text.withUnsafeMutableBufferPointer { text in
            withUnsafeTemporaryAllocation(of: UInt8.self, capacity: DateHeader.length + digits) { digits in
                withUnsafeTemporaryAllocation(of: nghttp2_nv.self, capacity: head.fields.count + 4) { list in
                    var free = digits.count
                    var count = 0
                    func add(_ name: StaticString, _ number: Int) {
                        let end = free
                        var rest = number
                        repeat {
                            free -= 1
                            digits[free] = 0x30 + UInt8(rest % 10)
                            rest /= 10
                        } while rest > 0
                        list[count] = field(name, digits.baseAddress.map { $0 + free }, end - free, NGHTTP2_NV_FLAG_NO_COPY_NAME)
                        count += 1
                    }
                    add(":status", head.status)
                    if let date {
                        // The date goes first in the buffer; the digits are written from its end.
                        date.withText { UnsafeMutableRawBufferPointer(digits).copyMemory(from: $0) }
                        list[count] = field("date", digits.baseAddress, DateHeader.length, NGHTTP2_NV_FLAG_NO_COPY_NAME)
                        count += 1
                    }
                    var position = text.baseAddress
                    for given in head.fields {
                        let (nameCount, valueCount) = (given.name.utf8.count, given.value.utf8.count)
                        let value = position.map { $0 + nameCount }
                        list[count] = nghttp2_nv(name: position, value: value, namelen: nameCount, valuelen: valueCount, flags: 0)
                        position = value.map { $0 + valueCount }
                        count += 1
                    }
                    if let type = head.contentType {
                        let isConstant = nghttp2_nv_flag(
                            rawValue: NGHTTP2_NV_FLAG_NO_COPY_NAME.rawValue | NGHTTP2_NV_FLAG_NO_COPY_VALUE.rawValue)
                        list[count] = field(
                            "content-type", UnsafeMutablePointer(mutating: type.utf8Start), type.utf8CodeUnitCount, isConstant)
                        count += 1
                    }
                    if let length { add("content-length", length) }
                    body(UnsafeBufferPointer(rebasing: list[..<count]))
                }
            }
        }
    }

    /// libnghttp2 takes mutable pointers but does not write through them.
    private static func field(
        _ name: StaticString, _ value: UnsafeMutablePointer<UInt8>?, _ count: Int, _ flags: nghttp2_nv_flag
    ) -> nghttp2_nv {
        nghttp2_nv(
            name: UnsafeMutablePointer(mutating: name.utf8Start), value: value, namelen: name.utf8CodeUnitCount, valuelen: count,
            flags: UInt8(flags.rawValue))
    }
}
