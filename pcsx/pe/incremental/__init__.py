"""Ways to avoid a full scheduler run: schedule only what changed, or plan in advance."""
