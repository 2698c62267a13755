import PatinaProtocol

/// Whether the disk of the database is nearly full, or will be.
struct DiskWatch {
    /// For so long it has to lose room without a break.
    static let window = Duration.seconds(3_600)
    /// Who is short of room has to get back this part of the threshold more.
    private static let margin: UInt64 = 8

    private var trend = Trend(window: DiskWatch.window)
    private var isLow = false
    private var isFilling = false

    mutating func look(free: UInt64, of path: String, _ settings: HealthSettings, now: Instant) -> [Symptom] {
        isLow = free < settings.freeBytes + (isLow ? settings.freeBytes / Self.margin : 0)
        trend.add(free, now: now)
        if let rates = trend.rates, let slowest = rates.max() {
            let notice = settings.diskNotice / Duration.seconds(1)
            let mean = rates.reduce(0, +) / Double(rates.count)
            isFilling = isFilling ? -mean * notice * 2 > Double(free) : -slowest * notice > Double(free)
        }
        let advice = "make room or enlarge it; on a full one nothing can be written"
        var symptoms: [Symptom] = []
        if isLow { symptoms.append(Symptom(.disk, "the disk of \(path) has only \(free >> 20) MiB left: \(advice)", about: "low")) }
        if isFilling {
            let pace = "at the pace of the last hour it is full within \(Symptom.words(settings.diskNotice))"
            symptoms.append(Symptom(.disk, "the disk of \(path) fills, \(pace): \(advice)", about: "filling"))
        }
        return symptoms
    }
}
