// Errors carry a reason.
@_exported public import struct MarbleEnvironment.ErrorReason
