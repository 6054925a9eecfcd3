// Whoever reads and writes a database meets record batches, and filters them as tables.
@_exported public import MarbleArrow
@_exported public import MarbleQuery

@_exported public import struct MarbleEnvironment.ErrorReason
