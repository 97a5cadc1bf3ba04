internal import FluentSyntax

extension QueryText {
    /// The functions whose second argument determines the size of their result.
    private static let sizedFunctions: [[UInt8]] = ["repeat", "lpad", "rpad", "list_resize"].map { Array($0.utf8) }

    private static let smallSizeDigits: Int = 4

    /// Whether the text may ask for a large value, which needs a place among the running queries even without a job.
    ///
    /// A call is small only if its size is a short literal, and no other such call is among its arguments.
    var mayComputeLargeValue: Bool {
        let bytes: [UInt8] = self.source.bytes
        var (scanner, depth) = (LenientScanner(bytes: bytes), 0)
        var previous: ArraySlice<UInt8> = []
        var call: (depth: Int, argument: Int)?
        while let token = scanner.next() {
            let text: ArraySlice<UInt8> = bytes[token.range]
            defer { previous = token.kind == .word ? text : [] }
            if token.kind == .separator, call?.depth == depth {
                call?.argument += 1
            } else if token.kind == .close {
                if call?.depth == depth { call = nil }
                depth -= 1
            } else if call?.argument == 1 {
                let isSmall: Bool = text.count <= Self.smallSizeDigits && text.allSatisfy { $0 &- 0x30 < 10 }
                guard token.kind == .word, isSmall else { return true }
            } else if token.kind == .open {
                depth += 1
                guard Self.sizedFunctions.contains(where: { $0.elementsEqual(previous) { $0 | 0x20 == $1 | 0x20 } })
                else { continue }
                guard call == nil else { return true }
                call = (depth, 0)
            }
        }
        return false
    }
}
