import PatinaIO
import PatinaProtocol
import PatinaStore

/// Guards template renderings, each of which runs on its own thread.
extension Quarantine {
    /// How long an isolated rendering waits for the others to finish before it runs beside them.
    private static let turnTimeout = Duration.seconds(5)
    /// The maximum size of a source that is hashed. Editing a larger one does not release its template.
    private static let sourceBytes = 16 << 20

    static func templateID(_ source: String, _ destination: String) -> UInt64 {
        var hasher = Fingerprint.Hasher()
        hasher.combine(source)
        hasher.combine(destination)
        return hasher.finish().low
    }

    /// Records that the calling thread renders a template until `endRendering`. Returns false if this text of the template is quarantined.
    /// Blocks.
    package func beginRendering(source: String, destination: String) -> Bool {
        var text = Fingerprint.Hasher()
        text.combine(Self.readRegularFile(source, limit: Self.sourceBytes) ?? [])
        let work = GuardedWork(.template, Self.templateID(source, destination), text.finish().low, 0)
        prune { $0.kind == .template && $0.first == work.first && $0 != work }
        let deadline = Instant.now + Self.turnTimeout
        let flags: GuardedWork.Flags?? = state.waitWithDeadline { state in
            guard !state.list.entries.contains(where: { $0.isQuarantined && $0.work == work }) else { return .done(nil) }
            let now = Instant.now
            let isIsolating = now < state.isolationEnd && state.list.callsForIsolation(ofTemplates: true, at: unixMilliseconds())
            if isIsolating, !state.renderings.isEmpty, now < deadline { return .waiting(until: deadline) }
            let flags: GuardedWork.Flags = isIsolating && state.renderings.isEmpty ? .isolated : []
            state.renderings.append(work)
            work.write(to: CrashRecorder.sharedNote(), flags.union(.indirect))
            return .done(flags)
        }
        guard let flags = flags ?? nil else { return false }
        work.write(to: CrashRecorder.watchThread(), flags)
        return true
    }

    /// Does nothing when the calling thread is not rendering.
    package func endRendering() {
        let note = CrashRecorder.watchThread()
        guard let work = GuardedWork.read(note: Array(UnsafeBufferPointer(start: note, count: 4)))?.work else { return }
        note[0] = 0
        state.withLockBroadcasting { state in
            state.renderings.removeAll { $0 == work }
            let shared = CrashRecorder.sharedNote()
            if let other = state.renderings.last { other.write(to: shared, .indirect) } else { shared[0] = 0 }
        }
    }
}
