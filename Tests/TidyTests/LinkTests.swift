import Testing

/// Checks that links between pages resolve, and that every page is listed in an index.
@Suite struct LinkTests {
    /// Returns the paths of the Markdown pages.
    private static func pages() throws -> [String] {
        let below = try SourceFile.paths(in: ["docs", "jobs", "connectors", "Benchmarks", "Sources", "packaging"])
        let atRoot = SourceFile.names(in: ".")
        return (below + atRoot).filter { $0.hasSuffix(".md") }
    }

    @Test func `every link points to an existing file and heading`() throws {
        var headings: [String: Set<String>] = [:]
        for path in try Self.pages() {
            for link in MarkdownPage(path: path, text: try SourceFile.text(of: path) ?? "").links {
                guard SourceFile.exists(link.path) else {
                    Issue.record("\(path):\(link.line): \(link.path) does not exist")
                    continue
                }
                guard let anchor = link.anchor else { continue }
                let known = try headings[link.path] ?? Self.anchors(of: link.path)
                headings[link.path] = known
                #expect(known.contains(anchor), "\(path):\(link.line): \(link.path) has no heading #\(anchor)")
            }
        }
    }

    @Test(arguments: ["docs", "docs/decisions"])
    func `an index lists every page in its folder`(folder: String) throws {
        let index = MarkdownPage(
            path: "\(folder)/README.md",
            text: try SourceFile.text(of: "\(folder)/README.md") ?? ""
        )
        let linked = Set(index.links.map(\.path))

        let pages = try SourceFile.paths(in: [folder]).filter { path in
            path.hasSuffix(".md") && path != index.path && (folder != "docs" || !path.hasPrefix("docs/decisions/"))
        }

        #expect(pages.filter { !linked.contains($0) } == [])
    }

    @Test func `links and headings are parsed as GitHub parses them`() {
        let text = """
            # What's `--state DIR`?
            ## Twice
            ## Twice
            [a](b.md#c-d) and [here](#twice-1), not [far](https://example.org/x.md).
            ```
            [in a fence](no.md)
            ```
            ![picture](../p.svg)
            """
        let page = MarkdownPage(path: "docs/x/y.md", text: text)

        #expect(page.anchors == ["whats---state-dir", "twice", "twice-1"])
        #expect(page.links.map(\.path) == ["docs/x/b.md", "docs/x/y.md", "docs/p.svg"])
        #expect(page.links.map(\.anchor) == ["c-d", "twice-1", nil])
        #expect(page.links.map(\.line) == [4, 4, 8])
    }

    private static func anchors(of path: String) throws -> Set<String> {
        MarkdownPage(path: path, text: try SourceFile.text(of: path) ?? "").anchors
    }
}
