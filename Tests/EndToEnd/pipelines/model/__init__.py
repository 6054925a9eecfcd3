"""What a seed draws, and what the outputs must be. Nothing here calls MarbleDB."""
