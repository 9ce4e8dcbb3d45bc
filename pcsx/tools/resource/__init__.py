"""The commands of `crm_resource`, by their subject."""
