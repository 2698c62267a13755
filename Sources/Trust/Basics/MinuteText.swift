import PatinaStore

/// Formats a time like `2027-01-31 12:00 UTC`.
package func minuteText(unixTime: Int) -> String {
    utcText(unixMilliseconds: Int64(unixTime) * 1_000).dropLast(":00Z".count).split(separator: "T").joined(separator: " ") + " UTC"
}
