package widget

import "kvorum/console/markup"

// BrokerLink renders a link to the page of a broker.
func BrokerLink(id int32) markup.Part {
	return Link(string(markup.Number(id)), "brokers", string(markup.Number(id)))
}

// BrokerLinks renders a list of links to brokers.
func BrokerLinks(ids []int32) markup.Part {
	var links markup.Parts
	for i, id := range ids {
		if i > 0 {
			links = append(links, markup.Text(", "))
		}
		links = append(links, BrokerLink(id))
	}
	return links
}
