/// An HTML table. Alignment is set per column, so that headings line up with their cells.
struct PageTable {
    enum Column {
        /// Words that are not broken.
        case word(String)
        /// Sentences, and text of users, which may be of any length.
        case prose(String)
        case number(String)

        fileprivate var parts: (title: String, style: String) {
            switch self {
            case .word(let title): (title, "word")
            case .prose(let title): (title, "prose")
            case .number(let title): (title, "number")
            }
        }
    }

    enum Layout: String {
        /// On a narrow screen the cells of a row are stacked.
        case stack
        /// As wide as its cells; on a narrow screen it scrolls.
        case rows
        case plain
    }

    var id: String
    var layout = Layout.stack
    var columns: [Column]
    /// If a row has fewer cells than columns, its last cell spans the rest.
    var rows: [[Fragment]]

    var fragment: Fragment {
        let parts = columns.map(\.parts)
        let head = parts.map { part -> Fragment in "<th class=\"\(part.style)\">\(part.title)</th>" }
        let body = rows.map { row -> Fragment in
            let cells = zip(row, parts).enumerated().map { place, pair -> Fragment in
                let (cell, part) = pair
                if place == row.count - 1, row.count < parts.count { return "<td colspan=\"\(parts.count - place)\">\(cell)</td>" }
                let title: Fragment = layout == .stack && !part.title.isEmpty ? " data-title=\"\(part.title)\"" : ""
                return "<td class=\"\(part.style)\"\(title)>\(cell)</td>"
            }
            return "<tr>\(cells)</tr>\n"
        }
        return """
            <div class="scroll"><table id="\(id)" class="\(layout.rawValue)"><thead><tr>\(head)</tr></thead>
            <tbody>\(body)</tbody></table></div>

            """
    }
}
