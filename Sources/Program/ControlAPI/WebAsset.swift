import WebAssets

/// The files of `Sources/Program/WebAssets`, which are compiled into the binary.
enum WebAsset {
    static func bytes(of name: String) -> [UInt8] {
        var count = 0
        guard let start = unsafe weir_web_asset(name, &count) else { preconditionFailure("WebAssets.c lacks \(name)") }
        return unsafe Array(UnsafeBufferPointer(start: start, count: count))
    }
}
