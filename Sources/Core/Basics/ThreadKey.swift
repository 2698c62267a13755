/// Creates a key for thread-specific data, to be kept in a static variable for the life of the process.
///
/// A process has only 1,024 keys, and after a failure the variable would name key 0, which holds a value of another type. Patina needs a
/// fixed handful, so a failure means that something leaks keys, and it traps.
///
/// - Parameter create: calls `pthread_key_create` and returns its result. Core cannot call it, because it does not import the C library.
package func makeThreadKey(_ create: (UnsafeMutablePointer<UInt32>) -> Int32) -> UInt32 {
    var key: UInt32 = 0
    let code = create(&key)
    guard code == 0 else { fatalError("failed to create a key for thread-specific data (error \(code)); a library has used up all keys") }
    return key
}
