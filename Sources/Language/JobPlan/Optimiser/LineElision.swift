import FluentSyntax

/// A pass that determines whether line splitting can be skipped.
///
/// That is possible if the map function is a single loop over `(split record SEPARATOR)`.
struct LineElision {
    let lines: LineCutting
    let rewrite: Rewrite

    init(_ map: WholeMap, format: RecordFormat, kernelsEnabled: Bool) {
        guard kernelsEnabled else {
            self.lines = .perLine
            self.rewrite = Rewrite(
                .lineElision,
                isApplied: false,
                "kernels are disabled, and the virtual machine needs whole records"
            )
            return
        }
        switch Self.loop(of: map, format: format) {
        case .success(let split):
            self.lines = .elided(split)
            self.rewrite = Rewrite(.lineElision, isApplied: true, "the map only iterates over the tokens of each line")
        case .failure(let obstacle):
            self.lines = .perLine
            self.rewrite = Rewrite(.lineElision, isApplied: false, obstacle.reason, at: obstacle.range)
        }
    }

    private static func loop(of map: WholeMap, format: RecordFormat) -> Result<ElidedSplit, RewriteObstacle> {
        guard format == .text else {
            return .failure(RewriteObstacle("records of format \(format.name) are not lines of text"))
        }
        let body = map.closure.lambda.body
        guard case .forEach(let element, let sequence, let loopBody, _) = body.kind,
            case .builtin(.split, let arguments) = sequence.kind,
            case .variable(map.record) = arguments[0].kind
        else {
            return .failure(
                RewriteObstacle("the map is not a single loop over (split \(map.record.name) …)", at: body.range)
            )
        }
        guard case .constant(let separator) = arguments[1].kind else {
            return .failure(RewriteObstacle("the separator is not a constant", at: arguments[1].range))
        }
        let outer = [map.record] + (map.key.map { [$0] } ?? [])
        if let use = outer.compactMap({ loopBody.firstUse(of: $0) }).first {
            return .failure(RewriteObstacle("the loop also reads the whole line or its key", at: use))
        }
        return .success(ElidedSplit(separator: separator, element: element))
    }
}

/// The reason why a rewrite does not apply.
struct RewriteObstacle: Error {
    let reason: String
    let range: SourceRange?

    init(_ reason: String, at range: SourceRange? = nil) {
        self.reason = reason
        self.range = range
    }
}
