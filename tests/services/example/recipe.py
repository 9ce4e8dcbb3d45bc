"""The recipe `example`. To check the nodes beforehand, subclass `AddressRecipe`."""

from typing import Final

from pcsx.services.example.build import ExampleSpec  # type: ignore[import-not-found]

from pcsx.shell.services.virtual_ip.recipe import AddressRecipe

RECIPE: Final = AddressRecipe(ExampleSpec, "An example behind a virtual IP")
