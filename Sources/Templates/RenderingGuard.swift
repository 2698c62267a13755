/// Hooks that run before and after each rendering of a `TemplateWorker`, on its thread.
package struct RenderingGuard: Sendable {
    /// Returns false when the template must not be rendered now. The worker asks again shortly.
    let begin: @Sendable () -> Bool
    /// May be called more than once for a rendering.
    let end: @Sendable () -> Void

    package init(begin: @escaping @Sendable () -> Bool = { true }, end: @escaping @Sendable () -> Void = {}) {
        self.begin = begin
        self.end = end
    }
}
