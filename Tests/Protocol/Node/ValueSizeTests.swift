// Goal: rarely used features make no event or effect larger. Each is copied several times, and is as large as the largest case.
// Method: the sizes are compared with those of what is there all the time: a session that opens, a notice.

import PatinaProtocol
import Testing

@Suite struct ValueSizeTests {
    @Test("values: events and effects reserve no space for rare cases")
    func sizes() {
        #expect(MemoryLayout<Event>.stride <= 40)
        #expect(MemoryLayout<Effect>.stride <= 72)
    }
}
