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

    /// Masks the URLs and options with credentials in FluentAI, in which a stored table has become a connector's call.
    private static func masking(_ program: [UInt8]) -> [UInt8] {
        var ranges: [Range<Int>] = []
        var pending = [(items: Reader.read(SourceFile(name: "", bytes: program)).forms, parent: "", isMap: false)]
        while let (items, parent, isMap) = pending.popLast() {
            var name = ""
            for (index, item) in items.enumerated() {
                let option = exchange(&name, with: "")
                switch item.kind {
                case .keyword(let word): name = word
                case .string(let key) where isMap && index.isMultiple(of: 2): name = key
                case .string(let text):
                    let qualified = isMap ? "\(parent).\(option)" : option
                    guard
                        Secret.isSecret(option, value: text)
                            || WebCredentials.areContained(in: text, ofOption: qualified)
                    else { continue }
                    ranges.append(item.range.start..<item.range.end)
                case .map(let inner): pending.append((inner, option, true))
                case .list(let inner), .vector(let inner): pending.append((inner, "", false))
                case .quote(let inner): pending.append(([inner], "", false))
                default: break
                }
            }
        }
        var masked = program
        for range in ranges.sorted(by: { $0.lowerBound > $1.lowerBound }) {
            masked.replaceSubrange(range, with: "\"\(Secret.mask)\"".utf8)
        }
        return masked
    }
}
