/// The links and anchors of a documentation page.
struct MarkdownPage {
    struct Link {
        let line: Int
        /// The target path, relative to the repository root.
        let path: String
        let anchor: String?
    }

    let path: String
    private(set) var links: [Link] = []
    private(set) var anchors: Set<String> = []

    init(path: String, text: String) {
        self.path = path
        var isFenced = false
        for (index, line) in text.lines.enumerated() {
            if line.hasPrefix("```") { isFenced.toggle() }
            guard !isFenced else { continue }
            if line.hasPrefix("#") { self.addHeading(line.drop { $0 == "#" }.dropFirst()) }
            guard line.has("](") else { continue }
            for match in line.matches(of: /\]\(([^)\s]+)\)/) { self.addLink(match.1, line: index + 1) }
        }
    }

    /// Adds a heading's anchor by GitHub's rule.
    ///
    /// It keeps lowercase letters, digits, `-` and `_`, and numbers repeated headings.
    private mutating func addHeading(_ title: Substring) {
        let kept = title.lowercased().filter { $0.isLetter || $0.isNumber || " -_".contains($0) }
        let anchor = kept.replacing(" ", with: "-")
        var name = anchor
        var count = 0
        while !self.anchors.insert(name).inserted {
            count += 1
            name = "\(anchor)-\(count)"
        }
    }

    private mutating func addLink(_ target: Substring, line: Int) {
        guard !target.contains(":") else { return }
        let parts = target.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
        let path = parts[0].isEmpty ? self.path : Self.resolved(parts[0], from: self.path)
        self.links.append(Link(line: line, path: path, anchor: parts.count > 1 ? String(parts[1]) : nil))
    }

    private static func resolved(_ target: Substring, from page: String) -> String {
        var folders = page.split(separator: "/").dropLast()
        for part in target.split(separator: "/") {
            switch part {
            case ".": break
            case "..": folders = folders.dropLast()
            default: folders.append(part)
            }
        }
        return folders.joined(separator: "/")
    }
}
