import Glibc

/// A reusable buffer for the ancillary data (control messages) of `sendmsg` and `recvmsg`.
struct ControlMessages: ~Copyable {
    /// Enough for all control messages that are ever used together.
    static let capacity = 256

    let memory = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 16)
    /// Bytes of the messages that were appended.
    private(set) var count = 0

    deinit { memory.deallocate() }

    mutating func removeAll() { count = 0 }

    /// A header, the payload, and padding to eight bytes.
    mutating func append<Payload: BitwiseCopyable>(level: CInt, type: CInt, _ payload: Payload) {
        let header = MemoryLayout<cmsghdr>.size
        let space = Self.space(header + MemoryLayout<Payload>.size)
        precondition(count + space <= Self.capacity, "the control buffer must hold every control message that is sent")
        (memory + count).initializeMemory(as: UInt8.self, repeating: 0, count: space)
        let start = (memory + count).bindMemory(to: cmsghdr.self, capacity: 1)
        start.pointee.cmsg_len = header + MemoryLayout<Payload>.size
        start.pointee.cmsg_level = level
        start.pointee.cmsg_type = type
        (memory + count + header).storeBytes(of: payload, as: Payload.self)
        count += space
    }

    /// Calls `body` with the level, type and payload of each message that the kernel wrote.
    func forEach(in length: Int, _ body: (CInt, CInt, UnsafeRawBufferPointer) -> Void) {
        let header = MemoryLayout<cmsghdr>.size
        var offset = 0
        while offset + header <= length {
            let message = (memory + offset).load(as: cmsghdr.self)
            let size = Int(message.cmsg_len)
            guard size >= header, offset + size <= length else { return }
            body(message.cmsg_level, message.cmsg_type, UnsafeRawBufferPointer(start: memory + offset + header, count: size - header))
            offset += Self.space(size)
        }
    }

    private static func space(_ size: Int) -> Int { (size + 7) & ~7 }
}
