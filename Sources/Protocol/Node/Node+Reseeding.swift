extension Node {
    /// From now on all machines and chaos points draw from other streams: for a simulator that tries another future. Between two events.
    package mutating func reseed(_ random: Random) {
        membership.prober.random = random.fork("probe")
        membership.gossipRandom = random.fork("gossip")
        membership.timingRandom = random.fork("timing")
        broadcast.random = random.fork("broadcast")
        sync.random = random.fork("sync")
        conditions?.random = random.fork("conditions")
        membership.chaos = Chaos(configuration.chaos, random: random.fork("membership"))
        broadcast.chaos = Chaos(configuration.chaos, random: broadcast.random)
        sync.chaos = Chaos(configuration.chaos, random: sync.random)
        chaos = Chaos(configuration.chaos, random: random)
    }
}
