import PatinaProtocol

/// Detects that the database's disk is nearly full, or will be soon.
struct DiskSpaceDetector {
    /// Free space must fall steadily for this long before a forecast is made.
    static let window = Duration.seconds(3_600)
    /// Hysteresis: a low disk must exceed the threshold by an eighth to recover.
    private static let margin: UInt64 = 8

    private var trend = Trend(window: DiskSpaceDetector.window)
    private var isLow = false
    private var isFilling = false

    mutating func update(free: UInt64, of path: String, _ settings: HealthSettings, now: Instant) -> [Symptom] {
        isLow = free < settings.freeBytes + (isLow ? settings.freeBytes / Self.margin : 0)
        trend.add(free, now: now)
        // What the disk would lose within the notice, at the rate of each part.
        let losses = trend.steps?.map { -$0.change * Int128(settings.diskNotice.milliseconds) / Int128($0.time.milliseconds) }
        if let losses, let least = losses.min() {
            isFilling = (isFilling ? 2 * losses.reduce(0, +) / Int128(losses.count) : least) > Int128(free)
        }
        let advice = "free some space or enlarge the disk, because writes fail when it is full"
        var symptoms: [Symptom] = []
        if isLow { symptoms.append(Symptom(.disk, "the disk of \(path) has only \(free >> 20) MiB left: \(advice)", about: "low")) }
        if isFilling {
            let pace = "at the last hour's rate it will be full within \(Symptom.words(settings.diskNotice))"
            symptoms.append(Symptom(.disk, "the disk of \(path) is filling up, and \(pace): \(advice)", about: "filling"))
        }
        return symptoms
    }
}
