/// Lets the simulator fork a run with new random choices.
extension Node {
    /// Replaces the random streams of all state machines and chaos points, so that the simulator can fork a run. Call it between events.
    package mutating func reseed(_ random: Random) {
        membership.prober.random = random.fork("probe")
        membership.gossipRandom = random.fork("gossip")
        membership.timingRandom = random.fork("timing")
        broadcast.random = random.fork("broadcast")
        sync.random = random.fork("sync")
        healthGossip?.random = random.fork("conditions")
        membership.chaos = Chaos(configuration.chaos, random: random.fork("membership"))
        broadcast.chaos = Chaos(configuration.chaos, random: broadcast.random)
        sync.chaos = Chaos(configuration.chaos, random: sync.random)
        chaos = Chaos(configuration.chaos, random: random)
    }
}
