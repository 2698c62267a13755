import PatinaProtocol

/// What has gone into nodes and come out of them, as the world around them sees it. A class, so that a run without one asks a pointer.
package final class Crossings {
    package var events: [(host: Host, event: Event)] = []
    package var effects: [(host: Host, effect: Effect)] = []

    package init() {}
}
