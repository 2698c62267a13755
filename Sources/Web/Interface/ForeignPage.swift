/// A web page from another origin that made a browser send the request. Used to prevent cross-site request forgery.
public struct ForeignPage: Hashable, Sendable {
    /// For example `https://status.example.com`. Nil if the browser sends no origin, as for images and links.
    public let origin: String?
    /// True if `sec-fetch-site` marks the request as cross-origin. Older browsers omit that header, and so does plain HTTP to another host.
    public let isCertain: Bool

    /// The normalized host and port of an origin or a Host header, for comparison.
    fileprivate static func place(_ text: Substring, isSecure: Bool) -> String {
        let host = ServerNames.withoutPort(String(text))
        let port = text.dropFirst(host.count + 1)
        return ServerNames.folded(host) + ":" + (port.isEmpty ? isSecure ? "443" : "80" : port)
    }
}

extension RequestHead {
    /// The foreign page that sent this request. Nil for non-browser clients and for same-origin pages, even behind a proxy.
    public var foreignPage: ForeignPage? {
        guard layout.origin != nil || layout.fetchSite != nil else { return nil }
        let origin = layout.origin.map(text)
        switch layout.fetchSite.map(text)?.lowercased() ?? "" {
        case "same-origin", "none": return nil
        case "": return origin.flatMap { isOwn($0) ? nil : ForeignPage(origin: $0, isCertain: false) }
        case "same-site": return origin.map(isOwn) == true ? nil : ForeignPage(origin: origin, isCertain: true)
        default: return ForeignPage(origin: origin, isCertain: true)
        }
    }

    /// A page that embeds this URL as an image or style sheet, which `foreignPage` cannot detect: over plain HTTP to another host, browsers
    /// send neither `origin` nor `sec-fetch-site`. No API client asks for those content types. Embedded scripts cannot be detected this
    /// way.
    public var embeddingPage: ForeignPage? {
        guard layout.origin == nil, layout.fetchSite == nil, let wanted = value(of: "accept"),
            ["image/", "text/css"].contains(where: wanted.hasPrefix)
        else { return nil }
        return ForeignPage(origin: nil, isCertain: true)
    }

    /// Whether the origin matches the request's Host header.
    private func isOwn(_ origin: String) -> Bool {
        guard let host, let scheme = origin.firstRange(of: "://") else { return false }
        let isSecure = origin.hasPrefix("https:")
        return ForeignPage.place(origin[scheme.upperBound...], isSecure: isSecure) == ForeignPage.place(host[...], isSecure: isSecure)
    }
}
