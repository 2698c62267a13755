import PatinaCore

/// The part of the Protocol Buffers encoding that OTLP needs. A field starts with its number times eight, plus its wire type.
extension ByteWriter {
    mutating func field(_ number: UInt64, varint value: UInt64) {
        writeVarint(number << 3)
        writeVarint(value)
    }

    mutating func field(_ number: UInt64, fixed64 value: UInt64) {
        writeVarint(number << 3 | 1)
        write(value)
    }

    mutating func field(_ number: UInt64, text: String) {
        writeVarint(number << 3 | 2)
        writeString(text)
    }

    mutating func field(_ number: UInt64, _ content: (inout ByteWriter) -> Void) {
        writeVarint(number << 3 | 2)
        writeRecord(content)
    }
}

/// The integer and length-delimited fields of a message. An absent field has its default value.
struct ProtobufMessage {
    private var integers: [UInt64: UInt64] = [:]
    private var contents: [UInt64: [ArraySlice<UInt8>]] = [:]

    init(_ bytes: ArraySlice<UInt8>) throws(MalformedInput) {
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            let tag = try reader.readVarint()
            switch tag & 7 {
            case 0: integers[tag >> 3] = try reader.readVarint()
            case 1: _ = try reader.readUInt64()
            case 2: contents[tag >> 3, default: []].append(try reader.readBytes())
            case 5: _ = try reader.readUInt32()
            default: throw MalformedInput("unknown wire type \(tag & 7)")
            }
        }
    }

    func integer(_ number: UInt64) -> Int64 { Int64(bitPattern: integers[number] ?? 0) }
    func text(_ number: UInt64) -> String { String(decoding: contents[number]?.last ?? [], as: UTF8.self) }
    /// Leaves out malformed messages.
    func messages(_ number: UInt64) -> [ProtobufMessage] { contents[number, default: []].compactMap { try? ProtobufMessage($0) } }
}
