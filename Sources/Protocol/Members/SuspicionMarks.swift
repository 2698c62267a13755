/// Short identifiers (*marks*) of the members that suspect one member: the first accuser, and as many confirmations as can shorten a
/// suspicion. Further marks are dropped.
///
/// The four marks are stored inline instead of in an array, so a packet with thousands of claims needs only one allocation.
struct SuspicionMarks: Hashable, Sendable {
    static let limit = 4

    private var first: UInt32 = 0
    private var second: UInt32 = 0
    private var third: UInt32 = 0
    private var fourth: UInt32 = 0
    private var taken: UInt8 = 0

    var count: Int { Int(taken) }

    init() {}

    /// Adds a mark, unless there are already `limit` of them.
    mutating func append(_ mark: UInt32) {
        switch taken {
        case 0: first = mark
        case 1: second = mark
        case 2: third = mark
        case 3: fourth = mark
        default: return
        }
        taken += 1
    }
}

extension SuspicionMarks: RandomAccessCollection {
    var startIndex: Int { 0 }
    var endIndex: Int { count }
    subscript(position: Int) -> UInt32 {
        switch position {
        case 0: first
        case 1: second
        case 2: third
        case 3: fourth
        default: preconditionFailure("there are at most \(Self.limit) marks")
        }
    }
}

extension SuspicionMarks: ExpressibleByArrayLiteral {
    init(arrayLiteral marks: UInt32...) { self.init(marks) }

    init(_ marks: some Sequence<UInt32>) { for mark in marks { append(mark) } }
}
