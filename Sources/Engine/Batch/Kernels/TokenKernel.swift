/// The kernel for the simplest plan: a map that emits every token of each line with a constant integer.
///
/// It processes whole blocks.
@safe
struct TokenKernel: ~Copyable {
    private var scanner: TokenScanner
    private var tokens = TextColumn(capacity: Self.batchCount)
    private let delta: Int64

    /// The number of tokens per batch, chosen so that they fit in the L1 cache together with the table slots that they
    /// access.
    private static let batchCount = 2_048

    /// Creates a kernel that adds `delta` to the aggregation's only column for each token.
    init(shape: SplitShape, delta: Int64) {
        self.scanner = TokenScanner(separators: shape.separators, emptyPieces: shape.emptyPieces)
        self.delta = delta
    }

    mutating func run(
        _ base: UnsafePointer<UInt8>,
        count: Int,
        hasCarriageReturns: Bool,
        into output: inout MapOutput
    ) {
        unsafe self.scanner.begin(base, count: count, hasCarriageReturns: hasCarriageReturns)
        while unsafe self.scanner.fill(&self.tokens, rows: nil) {
            let slices = unsafe TextSlices(
                base: base,
                starts: self.tokens.starts,
                lengths: self.tokens.lengths,
                count: self.tokens.count
            )
            output.add(slices, delta: self.delta)
        }
    }
}
