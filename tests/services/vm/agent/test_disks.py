"""How the stored definition of a guest follows its disk images."""

from xml.etree import ElementTree

from pcsx.services.vm.agent.disks import with_live_images

DEFINITION = (
    "<domain xmlns:qemu='urn:q'><devices><disk type='block'><driver type='raw' cache='none'/>"
    "<source dev='/base'/><backingStore/><target dev='vda'/></disk></devices><qemu:x/></domain>"
)
LIVE = ElementTree.fromstring(
    "<domain><devices><disk type='file'><driver type='qcow2'/><source file='/top' index='2'/>\n"
    "<target dev='vda'/></disk></devices></domain>"
)


def test_overlay_replaces_the_image_its_type_and_its_format():
    assert with_live_images(DEFINITION, LIVE, {"vda": "/base"}) == (
        '<domain xmlns:qemu="urn:q"><devices><disk type="file"><driver type="qcow2" cache="none" />'
        '<target dev="vda" /><source file="/top" /></disk></devices><qemu:x /></domain>'
    )


def test_image_that_the_administrator_has_defined_is_kept():
    assert with_live_images(DEFINITION, LIVE, {"vda": "/older"}) == DEFINITION


def test_backing_file_of_the_live_image_is_replaced():
    live = ElementTree.fromstring(
        "<domain><devices><disk><source file='/top'/><backingStore><source file='/middle'/>"
        "<backingStore><source dev='/base'/></backingStore></backingStore>"
        "<target dev='vda'/></disk></devices></domain>"
    )
    assert '<source file="/top" />' in with_live_images(DEFINITION, live, {"vda": "/top"})


def test_overlay_of_a_transient_disk_is_not_stored():
    definition = DEFINITION.replace("<backingStore/>", "<transient/>")
    assert with_live_images(definition, LIVE, {"vda": "/base"}) == definition
