/// Transfers ownership of a non-`Sendable` object from the thread that created it to another thread.
///
/// `Sendable` is unchecked because the compiler cannot follow an object through a queue. The sender keeps no reference, `take` returns the
/// object once, and the queue orders the two threads. The objects are SQLite connections, which may move between threads as long as only
/// one uses them at a time.
final class Handover<Object>: @unchecked Sendable {
    private var object: Object?

    init(_ object: Object) { self.object = object }

    /// The object. Called once, by the receiving thread.
    func take() -> Object {
        guard let taken = object else { preconditionFailure("an object was handed over twice") }
        object = nil
        return taken
    }
}
