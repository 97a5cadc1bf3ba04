/// A compiler that turns the LLVM IR of hot loops into machine code.
package struct NativeCodeSource: Hashable, Sendable {
    package enum Status: Hashable, Sendable {
        case pending
        case unavailable

        /// The function is at the address, for the rest of the life of the process.
        case compiled(address: UInt)
    }

    /// The number of iterations after which a loop is compiled.
    let threshold: Int32

    /// A function that starts the compilation of a module with the function `loop`, or returns its progress.
    let status: @Sendable (_ module: String) -> Status

    package init(threshold: Int32, status: @escaping @Sendable (String) -> Status) {
        (self.threshold, self.status) = (threshold, status)
    }

    package static func == (left: Self, right: Self) -> Bool { left.threshold == right.threshold }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.threshold) }
}
