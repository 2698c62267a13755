import PatinaHost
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
        if let rates = trend.rates, let slowest = rates.max() {
            let notice = settings.diskNotice / Duration.seconds(1)
            let mean = rates.reduce(0, +) / Double(rates.count)
            isFilling = isFilling ? -mean * notice * 2 > Double(free) : -slowest * notice > Double(free)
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
