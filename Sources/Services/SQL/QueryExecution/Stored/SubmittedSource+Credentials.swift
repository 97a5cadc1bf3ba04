internal import CatalogCore
internal import Columns
internal import FluentSyntax
internal import SQLSyntax

extension SubmittedSource {
    /// Returns the source of a job without the credentials that only administrators see in stored definitions.
    package static func withoutCredentials(_ source: [UInt8], isSQL: Bool) -> [UInt8] {
        DeepStack.run {
            let pinned = PinnedObjects(in: source)
            let program = Array(source[..<pinned.programLength])
            let objects = (pinned.catalog.objects + pinned.catalog.materializedViews.filter(\.isCapture)).map {
                object in
                var object = object
                if object.kind != .function { object.definition.text = WebCredentials.masking(object.definition.text) }
                return object
            }
            let keys = objects.map(\.key) + pinned.secrets.map { ObjectKey(.secret, $0) }
            let masked =
                isSQL
                ? Array(WebCredentials.masking(String(decoding: program, as: UTF8.self)).utf8) : Self.masking(program)
            return masked + PinnedObjects.lines(for: keys, in: pinned.catalog, replacing: objects, isSQL: isSQL).utf8
        }
    }

    /// Returns whether only administrators may see the value of a job's parameter.
    package static func isCredential(parameter name: String, value: String) -> Bool {
        WebCredentials.isCredential(name: name) || WebCredentials.hasScheme(value)
            || WebCredentials.areContained(in: value, ofOption: name)
    }

    /// Masks the URLs and options with credentials in FluentAI, in which a stored table has become a connector's call.
    private static func masking(_ program: [UInt8]) -> [UInt8] {
        let ranges = CredentialScope.ranges(in: Reader.read(SourceFile(name: "", bytes: program)).forms)
        var masked = program
        for range in ranges.sorted(by: { $0.lowerBound > $1.lowerBound }) {
            masked.replaceSubrange(range, with: "\"\(Secret.mask)\"".utf8)
        }
        return masked
    }
}

/// The items between a pair of brackets in FluentAI, with what the enclosing forms reveal about them.
private struct CredentialScope {
    let items: [SyntaxNode]

    /// The name of the nearest enclosing option, map entry or definition.
    let parent: String
    let isMap: Bool

    /// Whether the items are part of a credential.
    let isSecret: Bool

    /// Returns the ranges of the string literals that hold credentials.
    static func ranges(in forms: [SyntaxNode]) -> [Range<Int>] {
        var ranges: [Range<Int>] = []
        var pending = [CredentialScope(items: forms, parent: "", isMap: false, isSecret: false)]
        while let scope = pending.popLast() { ranges += scope.scan(deferringTo: &pending) }
        return ranges
    }

    private func scan(deferringTo pending: inout [CredentialScope]) -> [Range<Int>] {
        var ranges: [Range<Int>] = []
        var (head, name, isRestSecret) = ("", "", self.isSecret)
        for (index, item) in self.items.enumerated() {
            let option = exchange(&name, with: "")
            let isSecret = isRestSecret || self.isCredential(option, value: "")
            let parent = option.isEmpty ? self.parent : option
            switch item.kind {
            case .keyword(let word): name = word
            case .symbol(let word) where index == 0: head = word
            case .symbol(let word) where index == 1 && head == "define": name = word
            case .string(let key) where self.isMap && index.isMultiple(of: 2): name = key
            case .string(let key) where index == 1 && head == "param": name = key
            case .string(let text):
                if head == "str" || head == "format", WebCredentials.mayFollow(text) { isRestSecret = true }
                if isSecret || isRestSecret || self.isCredential(option, value: text) {
                    ranges.append(item.range.start..<item.range.end)
                }
            case .map(let inner):
                pending.append(CredentialScope(items: inner, parent: parent, isMap: true, isSecret: isSecret))
            case .list(let inner), .vector(let inner):
                pending.append(CredentialScope(items: inner, parent: parent, isMap: false, isSecret: isSecret))
            case .quote(let inner):
                pending.append(CredentialScope(items: [inner], parent: parent, isMap: false, isSecret: isSecret))
            default: break
            }
        }
        return ranges
    }

    private func isCredential(_ name: String, value: String) -> Bool {
        if Secret.isSecret(name, value: value) { return true }
        if SubmittedSource.isCredential(parameter: name, value: value) { return true }
        let isRequestField = self.isMap && (self.parent == "headers" || self.parent == "query")
        return isRequestField && WebCredentials.isCredential(name[...], value[...])
    }
}
